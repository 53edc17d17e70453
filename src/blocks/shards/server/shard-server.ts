import {
  type AlthingError,
  asAlthingError,
  isAlthingError,
  refusal,
  withOutcome,
} from '../../../core/contracts/errors.ts'
import type { NodeLocation } from '../../../core/contracts/location.ts'
import type { TxnMutation } from '../../../core/model/txn.ts'
import type { GroupId } from '../../../cluster/replication/group-id.ts'
import type { NodeId, ReplicatedGroup } from '../../../cluster/replication/replicated-group.ts'
import type { Callback, GroupCopy } from '../../../cluster/store/group-copy.ts'
import { isSettled } from '../../../cluster/groups/group-descriptor.ts'
import type { KnownGroups } from '../../../cluster/groups/known-groups.ts'
import type { AddressBook } from '../../../cluster/members/address-book.ts'
import { isWhole, malformed } from '../../../cluster/client/protocol.ts'
import { whenCurrent } from '../../../cluster/node/when-current.ts'
import { type PlacedMap, type ShardPlace, shardVerbs } from './shard-calls.ts'
import type { ShardCatalog } from './shard-catalog.ts'
import { isShardCopy } from './shard-copy.ts'

export interface ShardServerOptions {
  /** This node's replica of group 1. */
  readonly group: ReplicatedGroup
  readonly catalog: ShardCatalog
  readonly groups: KnownGroups
  readonly copies: ReadonlyMap<GroupId, GroupCopy>
  readonly book: AddressBook
  placeOf(member: NodeId): NodeLocation
}

/** The connection that a request came on. */
export interface ShardConnection {
  readonly region: string | undefined
  authorize(store: string, txn: TxnMutation): void
  authorizeOperator(what: string): void
  /** Runs `work` and returns what it throws, without writing a denial to the audit log. */
  rehearse(work: () => void): unknown
  readonly done: Callback<unknown>
}

/** Serves a node's `shards` method. It never forwards a request, but tells the client which node to ask. */
export class ShardServer {
  readonly #options: ShardServerOptions

  constructor(options: ShardServerOptions) {
    this.#options = options
  }

  /** Either throws or calls `connection.done`. */
  serve(body: unknown, connection: ShardConnection): void {
    // `shardVerbs` lists each verb's arguments: a shard id or a store's name, then a flag or a map version.
    const [verb, first, second, request] = Array.isArray(body) ? (body as unknown[]) : []
    const { catalog, copies, group } = this.#options
    const answer = (value: unknown): void => connection.done(undefined, value)
    if (verb === shardVerbs.ask && isWhole(first)) {
      const ask = (): void => this.#ask(first, second === true, request, connection)
      const error = connection.rehearse(ask)
      // This node may not have learned of the shard or the permission yet, so it catches up and retries.
      if (isAlthingError(error, 'not-found') || isAlthingError(error, 'permission-denied'))
        whenCurrent(group, connection.done, ask)
      else if (error !== undefined) throw asAlthingError(error)
    } else if (verb === shardVerbs.map && typeof first === 'string' && isWhole(second)) {
      const sendMap = (): void => answer(JSON.stringify(this.placed(first)))
      const known = catalog.find(first)
      if (known !== undefined && known.version >= second) sendMap()
      else whenCurrent(group, connection.done, sendMap)
    } else if (verb === shardVerbs.list) {
      whenCurrent(group, connection.done, () =>
        answer(JSON.stringify(catalog.all.map(({ settings }) => settings))),
      )
    } else if (verb === shardVerbs.report && isWhole(first)) {
      const replica = copies.get(first)
      answer(isShardCopy(replica) ? replica.report() : null)
    } else throw malformed('shard request')
  }

  /** Returns a store's map and the locations of its shards, or throws `not-found`. */
  placed(name: string): PlacedMap {
    const map = this.#options.catalog.named(name)
    return { map, places: map.shards.map(({ id }) => this.#placeOf(id)) }
  }

  #placeOf(id: GroupId): ShardPlace {
    const { groups, book, placeOf } = this.#options
    const group = groups.all.get(id)
    const copies = (group?.members ?? []).flatMap((node) => {
      const address = book.addressOf(node)
      return address === undefined ? [] : [{ node, address, ...placeOf(node) }]
    })
    return { id, copies, isMoving: group !== undefined && group.placed.length > 0 && !isSettled(group) }
  }

  #ask(shard: GroupId, isForLeader: boolean, request: unknown, connection: ShardConnection): void {
    const store = this.#options.catalog.withShard(shard)?.settings.name
    if (store === undefined) throw refusal('not-found', `there is no shard ${shard}`)
    const replica = this.#options.copies.get(shard)
    if (!isShardCopy(replica) || (isForLeader && replica.group.role !== 'leader'))
      throw this.#redirection(shard, replica)
    const { region, authorizeOperator, done } = connection
    const authorize = (txn: TxnMutation): void => connection.authorize(store, txn)
    const may = (txn: TxnMutation): boolean => connection.rehearse(() => authorize(txn)) === undefined
    replica.ask(request, { region, authorize, may, authorizeOperator }, (error, answer) => {
      // A replica that has moved away reports `closed`, but this node is still serving, so redirect instead.
      const isGone = error?.code === 'closed'
      if (isGone) done(withOutcome(this.#redirection(shard, undefined), 'unknown'), undefined)
      else done(error?.details?.['holders'] === undefined ? error : this.#withHolders(error), answer)
    })
  }

  /** A convergent replica that is catching up names the nodes that can serve. This gives the client their addresses. */
  #withHolders({ code, message, details }: AlthingError): AlthingError {
    const ids = details?.['holders'] as readonly NodeId[]
    return refusal(code, message, { copies: ids.flatMap((id) => this.#options.book.addressOf(id) ?? []) })
  }

  #redirection(shard: GroupId, replica: GroupCopy | undefined): AlthingError {
    const leader = replica?.group.leader
    let problem = `this node does not lead shard ${shard}`
    if (replica === undefined) problem = `this node has no replica of shard ${shard}`
    else if (leader === 0) problem = `shard ${shard} has no leader: too few of its replicas are reachable`
    const copies = this.#placeOf(shard).copies.map(({ address }) => address)
    return refusal('unavailable', problem, { leader, ask: this.#options.book.addressOf(leader ?? 0), copies })
  }
}
