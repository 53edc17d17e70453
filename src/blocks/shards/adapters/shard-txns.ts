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

/** A token comes from outside. One that is further ahead of this client is checked before it may move a clock. */
const trustedLead = 65_536

const noStamp = { session: 0, sequence: 0, acknowledged: 0 }
const nothing: TxnMutation = { type: 'txn', compare: [], then: [], else: [] }

interface Need {
  readonly freshness: Freshness
  readonly floor: number
  readonly to: 'leader' | 'nearest'
  readonly maxStalenessMs?: number | undefined
}

const newest: Need = { freshness: 'linearizable', floor: 0, to: 'leader' }

/** Runs checked transactions and reads on the shards of an ordered store, again where the map has changed or a lock was in the way. */
export class ShardTxns {
  readonly #router: ShardRouter
  readonly #commands: ShardCommands
  readonly #own: SessionMarks
  #seen = 0

  constructor(router: ShardRouter, commands: ShardCommands) {
    this.#router = router
    this.#commands = commands
    this.#own = new SessionMarks(new Session(), router.map)
  }

  /** The greatest revision that this client has been told. Its changes get greater ones. */
  get seen(): number {
    return this.#seen
  }

  saw(revision: number): number {
    return (this.#seen = Math.max(this.#seen, revision))
  }

  async run(txn: TxnMutation, options: ReadOptions, call: TimedCall): Promise<TxnReply> {
    const marks =
      options.session === undefined ? this.#own : new SessionMarks(options.session, this.#router.map)
    if (marks.handovers > this.#router.map.handovers) await call.join(this.#router.catchUp(call.options))
    if (marks.time > this.#seen + trustedLead && !(await this.hasReached(marks.time, call)))
      throw invalidArgument(
        'session',
        marks.time,
        'at a revision that this store has reached: the session token may come from another store',
      )
    const needsLeader = (options.consistency ?? 'linearizable') === 'linearizable'
    return await this.#attempts(txn, call, marks, needsLeader, (parts, isRetry) => {
      const after = Math.max(this.#seen, marks.time)
      const isAlone = parts.length === 1
      const { consistency = 'linearizable' } = options
      const needsOneMoment =
        txn.compare.length > 0 || ['linearizable', 'sequential', 'causal'].includes(consistency)
      if (isReadOnly(txn) && (isAlone || !needsOneMoment))
        return Promise.all(parts.map((part) => this.#read(part, needOf(part, options, marks), call)))
      if (!isAlone) return new TwoPhaseTxn(this.#commands, call, parts).run(after, isRetry)
      const { id, epoch } = (parts[0] as TxnPart).shard
      return this.#commands
        .once(id, call, (stamp) => ({ type: 'txn', after, epoch, txn: stamped(txn, stamp), ended: [] }))
        .then((reply) => [reply])
    })
  }

  /** Reads at an earlier revision, without locks. Rejects with `future-revision` or `compacted`. */
  async readAt(txn: TxnMutation, revision: number, call: TimedCall): Promise<TxnReply> {
    await this.assertReached(revision, call)
    const need: Need = { freshness: 'reach-floor', floor: revision, to: 'leader' }
    return await this.#attempts(txn, call, this.#own, true, (parts) =>
      Promise.all(parts.map((part) => this.#read(part, need, call))),
    )
  }

  async assertReached(revision: number, call: TimedCall): Promise<void> {
    if (!(await this.hasReached(revision, call))) throw futureRevision(revision, this.#seen)
  }

  /** Whether some shard has come that far. */
  async hasReached(revision: number, call: TimedCall): Promise<boolean> {
    if (revision <= this.#seen) return true
    await call.join(this.#router.catchUp(call.options))
    const clocks = this.#router.map.shards.map(async (shard) => {
      this.saw((await this.#read({ shard, txn: nothing }, newest, call)).revision)
      if (revision > this.#seen) throw futureRevision(revision, this.#seen)
    })
    // The first shard that is far enough will do: another may be away.
    return await Promise.any(clocks).then(
      () => true,
      ({ errors }: AggregateError) => {
        const failure: unknown = errors.find((error) => !isAlthingError(error, 'future-revision'))
        return failure === undefined ? false : Promise.reject(failure as Error)
      },
    )
  }

  async #attempts(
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
        await this.#mend(error, map.version, call)
        continue
      }
      window?.leave()
      for (const [i, reply] of replies.entries()) {
        this.saw(reply.revision)
        marks.saw(map, parts[i] as TxnPart, reply)
        if (marks !== this.#own) this.#own.saw(map, parts[i] as TxnPart, reply)
      }
      const first = replies[0] as TxnReply
      if (parts.length === 1) return first
      const revision = Math.min(...replies.map((reply) => reply.revision))
      return { revision, succeeded: first.succeeded, replies: joinReplies(txn, parts, replies) }
    }
  }

  /** Returns when another attempt may do better, and throws otherwise. */
  async #mend(error: unknown, version: number, call: TimedCall): Promise<void> {
    const hindrance = hindranceOf(error)
    const isRemoved = isAlthingError(error, 'not-found')
    if ((hindrance === undefined && !isRemoved) || (error as AlthingError).outcome === 'unknown') throw error
    const isOutdated = hindrance === 'moved' || isRemoved
    if (isOutdated && this.#router.map.version === version) await call.join(this.#router.refresh())
    if (!isOutdated || this.#router.map.version === version) await call.pause(error as AlthingError)
  }

  async #read(part: TxnPart, need: Need, call: TimedCall): Promise<TxnReply> {
    const { id, epoch } = part.shard
    const { freshness, floor, to } = need
    const maxStalenessMs = need.maxStalenessMs === undefined ? 0 : Math.floor(need.maxStalenessMs) + 1
    const request = {
      type: 'read',
      epoch,
      txn: stamped(part.txn, noStamp),
      freshness,
      floor,
      maxStalenessMs,
    } as const
    try {
      return txnReplyOf(await this.#commands.ask(id, request, call.queuedOptions, to))
    } catch (error) {
      if (hindranceOf(error) !== 'behind' || to === 'leader') throw error
      return await this.#read(part, { ...need, to: 'leader' }, call)
    }
  }
}

/**
 * Revisions are Lamport times, so they put all writes in one order that agrees with every session. A sequential read takes its place in that order: no earlier than the
 * session's time, which the shard must have reached. For a causal read it is enough that the copy has all there is.
 */
function needOf({ shard }: TxnPart, { consistency, maxStalenessMs }: ReadOptions, marks: SessionMarks): Need {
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
      return newest
  }
}
