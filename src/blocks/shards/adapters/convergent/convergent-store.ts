import type { ByteString } from '../../../../core/base/bytes.ts'
import { sum } from '../../../../core/base/sum.ts'
import {
  type AlthingError,
  asAlthingError,
  invalidArgument,
  refusal,
  withOutcome,
} from '../../../../core/contracts/errors.ts'
import type { Blobs } from '../../../../core/contracts/blobs.ts'
import { writeTxn } from '../../../../core/contracts/fenced-txn.ts'
import type { Log } from '../../../../core/contracts/log.ts'
import type { ShardAdmin, ShardSettings } from '../../../../core/contracts/shards.ts'
import {
  type KeyValue,
  type Operation,
  type OperationReply,
  type RangeReply,
  type RangeRequest,
  type ReadOptions,
  type Siblings,
  type Store,
  type StoreCapabilities,
  storeLimits,
  type TxnReply,
  type TxnRequest,
  type Watch,
  type WriteOptions,
} from '../../../../core/contracts/store.ts'
import type { World } from '../../../../core/contracts/world.ts'
import { clusterCapabilities } from '../../../../cluster/client/cluster-capabilities.ts'
import type { ClusterStore } from '../../../../engines/cluster/cluster-store.ts'
import {
  type ConvergentAnswer,
  type ConvergentCall,
  decodeAnswer,
  encodeCall,
  type Quorum,
  quorumOf,
} from '../../server/convergent-calls.ts'
import { closedError } from '../../../../cluster/store/command-store.ts'
import { clientMutation, clientRange } from '../../../../core/model/system-keys.ts'
import { validateMutation, validateRange } from '../../../../core/model/validate.ts'
import * as wire from '../../../../core/model/wire.ts'
import { maxCausalShards } from '../../../../protocols/convergent/causes.ts'
import { noStamps } from '../../../../protocols/convergent/stamps.ts'
import { joinRanges } from '../divided-txn.ts'
import { explainQuorum } from '../../explain-quorum.ts'
import { checkReadOptions } from '../../read-options.ts'
import { Session } from '../../../../core/store/session.ts'
import type { ShardRouter } from '../shard-router.ts'
import { TimedCall } from '../timed-call.ts'
import { floorOf, SessionStamps } from './session-stamps.ts'
import { contextOf, versionsIn } from './sibling-context.ts'

/** The settings that all requests of one call share. */
interface Plan extends Pick<ConvergentCall, 'quorum' | 'maxStalenessMs' | 'replaces' | 'wantsSiblings'> {
  readonly call: TimedCall
  readonly session: SessionStamps
  /** Whether the request tells the replica which writes the session has seen. */
  readonly followsSession: boolean
}

type Delete = Extract<Operation, { op: 'delete' }>

/**
 * A {@link Store} over shards whose replicas all accept writes. It supports keys and ranges, and rejects anything
 * that needs a single order of writes with `missing-guarantee`. A revision is a write's timestamp, and the greater
 * one wins. A range is read or deleted shard by shard.
 */
export class ConvergentStore implements Store {
  readonly capabilities: StoreCapabilities
  readonly #world: World
  readonly #router: ShardRouter
  readonly #defaultStore: ClusterStore
  readonly #shards: ReadonlySet<number>
  readonly #isCausal: boolean
  readonly #session = new Session()
  readonly #warnedQuorums = new Set<string>()

  constructor(world: World, router: ShardRouter, defaultStore: ClusterStore) {
    const { settings, map } = router
    this.capabilities = capabilitiesOf(settings)
    this.#world = world
    this.#router = router
    this.#defaultStore = defaultStore
    this.#shards = new Set(map.shards.map(({ id }) => id))
    this.#isCausal = settings.replication === 'multi-primary' && this.#shards.size <= maxCausalShards
  }

  /** The known nodes, as `host:port`. */
  get addresses(): readonly string[] {
    return this.#defaultStore.addresses
  }

  async range(request: RangeRequest, options: ReadOptions = {}): Promise<RangeReply> {
    validateRange(request)
    if (request.revision !== undefined) throw this.#unsupported('reads at an older revision')
    const operation = { ...clientRange(request), op: 'range' } as const
    const plan = this.#plan(operation, options)
    const shards = this.#router.shardsOf(operation)
    const answers = await Promise.all(shards.map((shard) => this.#ask(shard, operation, plan)))
    const parts = answers.map((answer) => ({ ...answer, op: 'range', kvs: keyValuesOf(answer) }) as const)
    const { kvs, count, more } = joinRanges(operation, parts, { bytes: storeLimits.rangeReplyBytesMax })
    return { revision: revisionOf(answers), kvs, count, more }
  }

  async siblings(key: ByteString, options: ReadOptions = {}): Promise<Siblings<Uint8Array>> {
    validateRange({ key })
    const operation = { ...clientRange({ key }), op: 'range' } as const
    const plan = { ...this.#plan(operation, options), wantsSiblings: true }
    const { found } = await this.#ask(this.#router.shardOf(key), operation, plan)
    const values = found.flatMap(({ value }) => (value === undefined ? [] : [value]))
    return { values, hasDelete: values.length > 0 && values.length < found.length, context: contextOf(found) }
  }

  async txn(request: TxnRequest, options: ReadOptions & WriteOptions = {}): Promise<TxnReply> {
    if (options.fence !== undefined) return await writeTxn(this, request, options)
    const { compare = [], then = [], else: otherwise = [] } = request
    const given = { type: 'txn', compare, then, else: otherwise } as const
    validateMutation(given)
    if (compare.length > 0) throw this.#unsupported('conditions')
    if (then.length !== 1) throw this.#unsupported('multi-operation or conditional transactions')
    const operation = clientMutation(given).then[0] as Operation
    if (operation.op === 'range') {
      const { revision, ...rangeReply } = await this.range(operation, options)
      return { revision, succeeded: true, replies: [{ op: 'range', ...rangeReply }] }
    }
    if (operation.op === 'put' && (operation.lease ?? 0) !== 0) throw this.#unsupported('leases')
    const plan = this.#plan(operation, options)
    const answers =
      operation.op === 'delete' && operation.end !== undefined
        ? await this.#deleteRange({ ...operation }, plan)
        : [await this.#ask(this.#router.shardOf(operation.key), operation, plan)]
    return { revision: revisionOf(answers), succeeded: true, replies: [replyOf(operation, answers)] }
  }

  grantLease(): Promise<never> {
    return Promise.reject(this.#unsupported('leases'))
  }

  keepLeaseAlive(): Promise<never> {
    return Promise.reject(this.#unsupported('leases'))
  }

  revokeLease(): Promise<never> {
    return Promise.reject(this.#unsupported('leases'))
  }

  leases(): Promise<never> {
    return Promise.reject(this.#unsupported('leases'))
  }

  compact(): Promise<never> {
    return Promise.reject(this.#unsupported('history to compact'))
  }

  watch(): Watch {
    const next = (): Promise<never> => Promise.reject(this.#unsupported('watches'))
    return { [Symbol.asyncIterator]: () => ({ next }), close: () => {} }
  }

  openBlobs(): Promise<Blobs> {
    return this.#defaultStore.openBlobs()
  }

  openLog(): Promise<Log> {
    return this.#defaultStore.openLog()
  }

  openShards(): Promise<ShardAdmin> {
    return this.#defaultStore.openShards()
  }

  close(): Promise<void> {
    return this.#defaultStore.close()
  }

  /** Validates a call's options, and derives the settings of its requests. */
  #plan(operation: Operation, options: ReadOptions): Plan {
    const { settings, link } = this.#router
    const { consistency, session, maxStalenessMs, replaces } = options
    const isRead = operation.op === 'range'
    checkReadOptions(options, true)
    this.#checkLevel(options)
    const isSingleKey = operation.op === 'put' || operation.end === undefined
    if (replaces !== undefined && (isRead || !isSingleKey || settings.conflicts !== 'keep-siblings'))
      throw invalidArgument(
        'replaces',
        replaces,
        "omitted, except when writing one key in a store with conflicts 'keep-siblings'",
      )
    if (link.isClosed) throw closedError(isRead ? undefined : 'none')
    // A read uses the session unless it is weak or relies on its quorum. A write to one key always uses it.
    const isWeak = consistency === 'eventual' || consistency === 'serializable'
    const isByQuorum = settings.replication === 'quorum' && consistency === undefined && session === undefined
    return {
      quorum: this.#quorum(options, isRead),
      maxStalenessMs,
      replaces: replaces === undefined ? undefined : versionsIn(replaces),
      wantsSiblings: false,
      call: new TimedCall(this.#world, options, link.timeoutMs),
      session: new SessionStamps(session ?? this.#session, this.#shards),
      followsSession: (!isRead && isSingleKey) || !(isWeak || isByQuorum),
    }
  }

  #checkLevel({ consistency }: ReadOptions): void {
    if (consistency === 'linearizable' || consistency === 'sequential')
      throw this.#unsupported(`${consistency} reads`)
    if (consistency === 'causal' && !this.#isCausal)
      throw this.#unsupported(
        'causal reads',
        `multi-primary with at most ${maxCausalShards} shards, raft, primary-backup or chain`,
      )
  }

  /** Returns a call's quorum, and warns once if R + W <= N. A read that names a consistency level needs one replica. */
  #quorum({ quorum: given, consistency }: ReadOptions, isRead: boolean): Quorum {
    const { settings } = this.#router
    if (settings.replication !== 'quorum') {
      if (given === undefined) return quorumOf(settings)
      throw invalidArgument('quorum', given, `left out: the store's replication is ${settings.replication}`)
    }
    const quorum = quorumOf(settings, given)
    if (isRead && consistency !== undefined && given?.r === undefined) return { ...quorum, r: 1 }
    const { n, r, w } = quorum
    if (r + w <= n && !this.#warnedQuorums.has(`${n} ${r} ${w}`)) {
      this.#warnedQuorums.add(`${n} ${r} ${w}`)
      const { text } = explainQuorum({ ...quorum, onPartition: settings.onPartition })
      this.#world.logger.log('warn', text, { store: settings.name, ...quorum })
    }
    return quorum
  }

  /** Sends one request. `floor` names the shard's writes that the replica must have, and `after` a write's causes. */
  async #ask(shard: number, operation: Operation, plan: Plan): Promise<ConvergentAnswer> {
    const { session, call, followsSession } = plan
    const isRead = operation.op === 'range'
    const causes = followsSession ? session.causes() : []
    const floor = followsSession ? floorOf(causes, shard) : noStamps
    const request = encodeCall({ ...plan, operation, floor, after: this.#isCausal && !isRead ? causes : [] })
    // A resent write would count as a new one, and could overwrite what others wrote after the first.
    const kind = isRead ? 'read' : 'change-once'
    const bytes = await this.#router.link.ask(shard, request, {
      kind,
      to: 'nearest',
      work: 'new',
      ...call.options,
    })
    const answer = decodeAnswer(wire.bytes(bytes, 'an answer'))
    session.saw(shard, floor, answer)
    return answer
  }

  /** Deletes a range in batches. After a failure, any of its keys may be deleted. */
  async #deleteRange(operation: Delete, plan: Plan): Promise<ConvergentAnswer[]> {
    const answers: ConvergentAnswer[] = []
    const clearShard = async (shard: number): Promise<void> => {
      for (let key: ByteString | undefined = operation.key; key !== undefined;) {
        const answer = await this.#ask(shard, { ...operation, key }, plan)
        answers.push(answer)
        key = answer.next
      }
    }
    const results = await Promise.allSettled(this.#router.shardsOf(operation).map(clearShard))
    const errors = results.flatMap((result) =>
      result.status === 'rejected' ? [asAlthingError(result.reason)] : [],
    )
    const [first] = errors
    if (first === undefined) return answers
    const isUntouched =
      answers.every(({ count }) => count === 0) && errors.every(({ outcome }) => outcome === 'none')
    throw withOutcome(first, isUntouched ? 'none' : 'unknown')
  }

  #unsupported(what: string, styles = 'raft, primary-backup or chain'): AlthingError {
    const { name, replication } = this.#router.settings
    const problem = `the store ${name} uses ${replication} replication, which does not support ${what}: use a store with replication ${styles}`
    return refusal('missing-guarantee', problem, { replication })
  }
}

function capabilitiesOf({ replicas, w = 1, onPartition }: ShardSettings): StoreCapabilities {
  return {
    ...clusterCapabilities,
    linearizable: false,
    durability: w > 1 && 2 * w > replicas && onPartition !== 'continue' ? 'quorum-disk' : 'disk',
    leaseSurvivesFailover: false,
    fencing: false,
    watchResume: false,
    exactlyOnce: false,
    sharded: true,
  }
}

/** No replica can count a key's puts, so every version is reported as the first. */
function keyValuesOf({ found }: ConvergentAnswer): KeyValue[] {
  return found.flatMap(({ key, value, stamp }) =>
    value === undefined
      ? []
      : [{ key, value, createRevision: stamp, modRevision: stamp, version: 1, lease: 0 }],
  )
}

function revisionOf(answers: readonly ConvergentAnswer[]): number {
  return answers.reduce((greatest, { stamp }) => Math.max(greatest, stamp), 1)
}

function replyOf(
  operation: Exclude<Operation, { op: 'range' }>,
  answers: readonly ConvergentAnswer[],
): OperationReply {
  const previous = answers.flatMap(keyValuesOf).sort((a, b) => (a.key < b.key ? -1 : 1))
  if (operation.op === 'put')
    return previous[0] === undefined ? { op: 'put' } : { op: 'put', previous: previous[0] }
  const deleted = sum(answers.map(({ count }) => count))
  return operation.previous === true ? { op: 'delete', deleted, previous } : { op: 'delete', deleted }
}
