import { noSession } from '../../../cluster/store/command-store.ts'
import { type AlthingError, invalidArgument, isAlthingError } from '../../../core/contracts/errors.ts'
import type { ReadOptions, TxnReply } from '../../../core/contracts/store.ts'
import { hindranceOf } from '../model/hindrance.ts'
import { type Freshness, stamped } from '../model/shard-requests.ts'
import { futureRevision } from '../../../core/model/key-space.ts'
import { isReadOnly, type TxnMutation } from '../../../core/model/txn.ts'
import { divide, joinReplies } from './divided-txn.ts'
import { Session } from '../../../core/store/session.ts'
import { SessionMarks } from '../session-marks.ts'
import { type ShardCommands, txnReplyOf } from './shard-commands.ts'
import type { ShardRouter } from './shard-router.ts'
import type { TimedCall } from './timed-call.ts'
import { TwoPhaseTxn } from './two-phase-txn.ts'
import type { TxnPart } from '../model/shard-map.ts'

/** Session tokens are untrusted. One that is further ahead of this client is verified before it moves a clock. */
const maxUnverifiedLead = 65_536

const emptyTxn: TxnMutation = { type: 'txn', compare: [], then: [], else: [] }

/** How current a replica must be for a read. `floor` is the revision up to which it must have every change. */
interface ReadNeed {
  readonly freshness: Freshness
  readonly floor: number
  readonly to: 'leader' | 'nearest'
  readonly maxStalenessMs?: number | undefined
}

const linearizableRead: ReadNeed = { freshness: 'linearizable', floor: 0, to: 'leader' }

/**
 * Runs validated transactions and reads on an ordered store's shards. It retries after a map change or a lock.
 * Revisions are Lamport times, and a session's `marks` are the greatest ones that it has seen.
 */
export class ShardTxns {
  readonly #router: ShardRouter
  readonly #commands: ShardCommands
  readonly #defaultMarks: SessionMarks
  #seenRevision = 0

  constructor(router: ShardRouter, commands: ShardCommands) {
    this.#router = router
    this.#commands = commands
    this.#defaultMarks = new SessionMarks(new Session(), router.map)
  }

  /** The greatest revision that this client has seen. Its writes get greater ones. */
  get seen(): number {
    return this.#seenRevision
  }

  saw(revision: number): number {
    return (this.#seenRevision = Math.max(this.#seenRevision, revision))
  }

  /** Runs a transaction as plain reads if it can, as one command on a single shard, or else by two-phase commit. */
  async run(txn: TxnMutation, options: ReadOptions, call: TimedCall): Promise<TxnReply> {
    const marks =
      options.session === undefined ? this.#defaultMarks : new SessionMarks(options.session, this.#router.map)
    // The session has seen keys move between shards, and this client's map has not.
    if (marks.handovers > this.#router.map.handovers) await call.join(this.#router.catchUp(call.options))
    if (marks.time > this.#seenRevision + maxUnverifiedLead && !(await this.hasReached(marks.time, call)))
      throw invalidArgument(
        'session',
        marks.time,
        'at a revision that this store has reached: the session token may come from another store',
      )
    const { consistency = 'linearizable' } = options
    const needsLeader = consistency === 'linearizable'
    return await this.#runWithRetries(txn, call, marks, needsLeader, (parts, isRetry) => {
      const after = Math.max(this.#seenRevision, marks.time)
      const isSingleShard = parts.length === 1
      const needsSnapshot =
        txn.compare.length > 0 || ['linearizable', 'sequential', 'causal'].includes(consistency)
      if (isReadOnly(txn) && (isSingleShard || !needsSnapshot))
        return Promise.all(parts.map((part) => this.#read(part, needOf(part, options, marks), call)))
      if (!isSingleShard) return new TwoPhaseTxn(this.#commands, call, parts).run(after, isRetry)
      const { id, epoch } = (parts[0] as TxnPart).shard
      return this.#commands
        .once(id, call, (stamp) => ({ type: 'txn', after, epoch, txn: stamped(txn, stamp), ended: [] }))
        .then((reply) => [reply])
    })
  }

  /** Reads at an earlier revision, without locks. Rejects with `future-revision` or `compacted`. */
  async readAt(txn: TxnMutation, revision: number, call: TimedCall): Promise<TxnReply> {
    await this.assertReached(revision, call)
    const need: ReadNeed = { freshness: 'reach-floor', floor: revision, to: 'leader' }
    return await this.#runWithRetries(txn, call, this.#defaultMarks, true, (parts) =>
      Promise.all(parts.map((part) => this.#read(part, need, call))),
    )
  }

  async assertReached(revision: number, call: TimedCall): Promise<void> {
    if (!(await this.hasReached(revision, call))) throw futureRevision(revision, this.#seenRevision)
  }

  /** Whether any shard's clock has reached the revision. */
  async hasReached(revision: number, call: TimedCall): Promise<boolean> {
    if (revision <= this.#seenRevision) return true
    await call.join(this.#router.catchUp(call.options))
    const probes = this.#router.map.shards.map(async (shard) => {
      this.saw((await this.#read({ shard, txn: emptyTxn }, linearizableRead, call)).revision)
      if (revision > this.#seenRevision) throw futureRevision(revision, this.#seenRevision)
    })
    // One shard that has reached the revision is enough, and another may be down.
    return await Promise.any(probes).then(
      () => true,
      ({ errors }: AggregateError) => {
        const failure: unknown = errors.find((error) => !isAlthingError(error, 'future-revision'))
        return failure === undefined ? false : Promise.reject(failure as Error)
      },
    )
  }

  /** Divides the transaction by the current map and runs `attempt`, until no stale map or lock is in the way. */
  async #runWithRetries(
    txn: TxnMutation,
    call: TimedCall,
    marks: SessionMarks,
    needsLeader: boolean,
    attempt: (parts: readonly TxnPart[], isRetry: boolean) => Promise<readonly TxnReply[]>,
  ): Promise<TxnReply> {
    for (let isRetry = false; ; isRetry = true) {
      const { finder, map } = this.#router
      const parts = divide(finder, txn)
      const window = needsLeader ? this.#router.link.windowOf((parts[0] as TxnPart).shard.id) : undefined
      if (window?.tryEnter() === false) await window.wait(txn, call.endMs, call.queuedOptions)
      let replies: readonly TxnReply[]
      try {
        replies = await attempt(parts, isRetry)
      } catch (error) {
        window?.leave()
        await this.#prepareRetry(error, map.version, call)
        continue
      }
      window?.leave()
      for (const [i, reply] of replies.entries()) {
        this.saw(reply.revision)
        marks.saw(map, parts[i] as TxnPart, reply)
        if (marks !== this.#defaultMarks) this.#defaultMarks.saw(map, parts[i] as TxnPart, reply)
      }
      const first = replies[0] as TxnReply
      if (parts.length === 1) return first
      const revision = Math.min(...replies.map((reply) => reply.revision))
      return { revision, succeeded: first.succeeded, replies: joinReplies(txn, parts, replies) }
    }
  }

  /** Prepares a retry, by refreshing the map or backing off. Rethrows an error that a retry cannot fix. */
  async #prepareRetry(error: unknown, version: number, call: TimedCall): Promise<void> {
    const rejection = hindranceOf(error)
    const isRemoved = isAlthingError(error, 'not-found')
    if ((rejection === undefined && !isRemoved) || (error as AlthingError).outcome === 'unknown') throw error
    const isOutdated = rejection === 'moved' || isRemoved
    const hasSameMap = (): boolean => this.#router.map.version === version
    if (isOutdated && hasSameMap()) await call.join(this.#router.refresh())
    if (!isOutdated || hasSameMap()) await call.pause(error as AlthingError)
  }

  async #read(part: TxnPart, need: ReadNeed, call: TimedCall): Promise<TxnReply> {
    const { id, epoch } = part.shard
    const { freshness, floor, to } = need
    // On the wire, 0 means no bound, so a bound is sent plus one.
    const maxStalenessMs = need.maxStalenessMs === undefined ? 0 : Math.floor(need.maxStalenessMs) + 1
    const txn = stamped(part.txn, noSession)
    const request = { type: 'read', epoch, txn, freshness, floor, maxStalenessMs } as const
    try {
      return txnReplyOf(await this.#commands.ask(id, request, call.queuedOptions, to))
    } catch (error) {
      if (hindranceOf(error) !== 'behind' || to === 'leader') throw error
      return await this.#read(part, { ...need, to: 'leader' }, call)
    }
  }
}

// Returns the freshness that a read needs. Revisions are Lamport times, so they order all writes consistently with
// every session. A sequential read needs the shard's clock to have reached the session's time. For a causal read, it
// is also enough that the replica has all the shard's writes.
function needOf(
  { shard }: TxnPart,
  { consistency, maxStalenessMs }: ReadOptions,
  marks: SessionMarks,
): ReadNeed {
  switch (consistency) {
    case 'sequential':
      return { freshness: 'reach-floor', floor: marks.time, to: 'nearest', maxStalenessMs }
    case 'causal':
      return { freshness: 'floor-or-newest', floor: marks.time, to: 'nearest', maxStalenessMs }
    case 'session':
      return { freshness: 'floor-or-newest', floor: marks.floorAt(shard), to: 'nearest', maxStalenessMs }
    case 'eventual':
    case 'serializable':
      return { freshness: 'any', floor: 0, to: 'nearest', maxStalenessMs }
    default:
      return linearizableRead
  }
}
