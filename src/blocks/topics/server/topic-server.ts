import { type AlthingError, asAlthingError, refusal, withOutcome } from '../../../core/contracts/errors.ts'
import type { Partition } from '../../../core/contracts/log.ts'
import { checkPartition, checkTopicName } from '../../../core/contracts/log-arguments.ts'
import type { World } from '../../../core/contracts/world.ts'
import { isCommand, isAppend } from '../model/commands.ts'
import type { GroupId } from '../../../cluster/replication/group-id.ts'
import type { ReplicatedGroup } from '../../../cluster/replication/replicated-group.ts'
import type { Callback, GroupCopy } from '../../../cluster/store/group-copy.ts'
import { PartitionHost } from './log/partition-host.ts'
import type { TopicCatalog } from './log/topic-catalog.ts'
import type { KnownGroups } from '../../../cluster/groups/known-groups.ts'
import type { AddressBook } from '../../../cluster/members/address-book.ts'
import type { Plain } from '../../../cluster/operating/operator-calls.ts'
import { isWhole, malformed } from '../../../cluster/client/protocol.ts'
import { whenCurrent } from '../../../cluster/node/when-current.ts'
import { topicVerbs } from './topic-calls.ts'
import { sealedError, type Seals } from '../../../core/contracts/seals.ts'
import { decodeQuery } from './log/queries.ts'

export interface TopicServerOptions {
  readonly world: World
  /** This node's copy of group 1. */
  readonly group: ReplicatedGroup
  readonly catalog: TopicCatalog
  readonly groups: KnownGroups
  readonly copies: ReadonlyMap<GroupId, GroupCopy>
  readonly book: AddressBook
  seals(): Seals
}

/** Who asks, as the connection knows it. */
export interface TopicCaller {
  /** Does the work if the caller has the right on the topic, and else answers the request with the refusal. */
  whenAllowed(topic: string, right: 'read' | 'write', work: () => void): void
  may(topic: string, right: 'read' | 'write'): boolean
  /** A call of the cluster in the caller's name, with its lines in the audit log. */
  operate(name: string, argument: Plain): Promise<Plain>
  readonly done: Callback<unknown>
}

/** Serves the method `topics` of one node. Batches are never handed on: the client is told where the leader is, and goes there. */
export class TopicServer {
  readonly #options: TopicServerOptions

  constructor(options: TopicServerOptions) {
    this.#options = options
  }

  /** Throws, or calls `caller.done`. */
  serve(body: unknown, caller: TopicCaller): void {
    const [verb, index, name, more, bytes] = Array.isArray(body) ? (body as unknown[]) : []
    if (!isWhole(index)) throw malformed('topic request')
    if (verb === topicVerbs.list) {
      whenCurrent(this.#options.group, caller.done, () => this.#list(caller))
      return
    }
    const topic = checkTopicName(name)
    const operate = (call: string, argument: Plain): void =>
      caller.whenAllowed(topic, 'write', () => {
        caller.operate(call, argument).then(
          (answer) => caller.done(undefined, answer),
          (error: unknown) => caller.done(asAlthingError(error), undefined),
        )
      })
    if (verb === topicVerbs.create) operate('topic.create', { ...(more as object), name: topic })
    else if (verb === topicVerbs.remove) operate('topic.remove', topic)
    else if (verb === topicVerbs.ask && bytes instanceof Uint8Array) {
      const partition = { topic, partition: more as number }
      checkPartition(partition)
      caller.whenAllowed(topic, isCommand(bytes) ? 'write' : 'read', () => {
        const { group, catalog } = this.#options
        const ask = (): void => this.#ask(partition, bytes, caller.done)
        if (group.appliedIndex >= index && catalog.has(topic)) ask()
        else whenCurrent(group, caller.done, ask)
      })
    } else throw malformed('topic request')
  }

  #list(caller: TopicCaller): void {
    const { catalog, group } = this.#options
    const topics = catalog.all
      .map(({ settings }) => settings)
      .filter(({ name }) => caller.may(name, 'read') || caller.may(name, 'write'))
    caller.done(undefined, [group.appliedIndex, topics])
  }

  #ask(partition: Partition, request: Uint8Array, done: Callback<unknown>): void {
    const id = this.#options.catalog.groupOf(partition)
    const copy = this.#options.copies.get(id)
    if (!(copy instanceof PartitionHost) || copy.group.role !== 'leader')
      throw this.#elsewhere(partition, id, copy)
    const { log: note, store } = this.#options.seals()
    if (note !== undefined && (isAppend(request) || (note !== store && isOfReader(request))))
      throw sealedError(note)
    copy.ask(request, (error, answer) => {
      // A copy that has moved away says that it is closed, but this node serves on.
      const isGone = error?.code === 'closed'
      done(isGone ? withOutcome(this.#elsewhere(partition, id, undefined), 'unknown') : error, answer)
    })
  }

  #elsewhere({ topic, partition }: Partition, id: GroupId, copy: GroupCopy | undefined): AlthingError {
    const { world, groups, book } = this.#options
    const members = groups.all.get(id)?.members ?? []
    // Any member knows more than a node without a copy; always the same one may be dead.
    const leader =
      copy?.group.leader ?? members[world.random.integer(0, Math.max(0, members.length - 1))] ?? 0
    const problem =
      leader === 0
        ? `partition ${partition} of topic ${topic} has no leader: a quorum of its replicas is needed`
        : `this node does not lead partition ${partition} of topic ${topic}`
    return refusal('unavailable', problem, { leader, ask: book.addressOf(leader) })
  }
}

/** A reader of the old log would overwrite positions that now count in the new one. A repeated move neither waits nor seeks. */
function isOfReader(request: Uint8Array): boolean {
  const query = isCommand(request) ? undefined : decodeQuery(request)
  return query?.type === 'offsetAt' || (query?.type === 'read' && query.waitMs > 0)
}
