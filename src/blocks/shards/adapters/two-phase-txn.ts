import { AlthingError, asAlthingError, withOutcome } from '../../../core/contracts/errors.ts'
import type { TxnReply } from '../../../core/contracts/store.ts'
import { hindered, hindranceOf } from '../model/hindrance.ts'
import { txnId } from '../model/prepared-txns.ts'
import { stamped } from '../model/shard-requests.ts'
import type { ShardCommands } from './shard-commands.ts'
import type { TimedCall } from './timed-call.ts'
import type { TxnPart } from '../model/shard-map.ts'

/**
 * One attempt at a cross-shard transaction. Two-phase commit with two-phase locking keeps it strictly serializable.
 *
 *     prepare   every shard locks its keys, and returns its clock and whether its comparisons hold
 *     finish    the primary (the shard with the lowest id) records the decision, then the others apply it
 *
 * The client coordinates, but holds no state that others need. If it dies, `ShardKeeper` asks the primary, which
 * aborts unless it has decided.
 */
export class TwoPhaseTxn {
  readonly #commands: ShardCommands
  readonly #call: TimedCall
  readonly #parts: readonly TxnPart[]
  readonly #primary: TxnPart
  /** The shards that may hold locks for this transaction. */
  readonly #locked = new Set<number>()
  #id = ''

  constructor(commands: ShardCommands, call: TimedCall, parts: readonly TxnPart[]) {
    this.#commands = commands
    this.#call = call
    this.#parts = parts
    this.#primary = parts[0] as TxnPart
  }

  /**
   * Resolves with each part's reply, at a revision of at least `after`. With `inTurn`, it locks the shards one by one
   * and waits for their locks, which is slower but cannot deadlock or starve. Otherwise it asks all at once, and
   * fails on any conflict. A failure with a `Hindrance` (keys locked or moved) has changed nothing.
   */
  async run(after: number, inTurn: boolean): Promise<TxnReply[]> {
    let votes: TxnReply[]
    try {
      votes = await (inTurn ? this.#prepareInTurn(after) : this.#prepareAll(after))
    } catch (error) {
      this.#abort()
      throw withOutcome(asAlthingError(error), 'none')
    }
    const succeeded = votes.every((vote) => vote.succeeded)
    const newestRevision = Math.max(...votes.map(({ revision }) => revision))
    const hasWrites = this.#parts.some(({ txn }) =>
      txn[succeeded ? 'then' : 'else'].some(({ op }) => op !== 'range'),
    )
    return await (hasWrites
      ? this.#commit(newestRevision + 1, succeeded)
      : this.#release(newestRevision, succeeded))
  }

  async #prepareAll(after: number): Promise<TxnReply[]> {
    const others = this.#parts.slice(1)
    let votes: Promise<TxnReply>[] = []
    // The other shards need the transaction id, which is known once the primary's request has its stamp.
    const primaryVote = this.#prepare(this.#primary, after, false, () => {
      votes = others.map((part) => this.#prepare(part, after, false))
      for (const vote of votes) vote.catch(() => {})
    })
    await Promise.allSettled([primaryVote])
    // An abort must not overtake a request that is still in flight.
    await Promise.allSettled(votes)
    return await Promise.all([primaryVote, ...votes])
  }

  async #prepareInTurn(after: number): Promise<TxnReply[]> {
    const votes: TxnReply[] = []
    while (votes.length < this.#parts.length) {
      try {
        votes.push(await this.#prepare(this.#parts[votes.length] as TxnPart, after, true))
      } catch (error) {
        if (hindranceOf(error) !== 'locked') throw error
        await this.#call.pause(error as AlthingError)
      }
    }
    return votes
  }

  /** Locks one shard's part. `onStamped` runs once the request has its session stamp, just before it is sent. */
  async #prepare(part: TxnPart, after: number, mayWait: boolean, onStamped?: () => void): Promise<TxnReply> {
    const { id: shard, epoch } = part.shard
    const primary = this.#primary.shard.id
    let isStamped = false
    try {
      return await this.#commands.once(shard, this.#call, (stamp) => {
        // A second stamp means that the primary's session expired. The other shards have an id from the old one.
        if (isStamped && onStamped !== undefined) throw hindered('gone')
        isStamped = true
        if (shard === primary) this.#id = txnId(stamp, this.#commands.secret())
        this.#locked.add(shard)
        onStamped?.()
        const txn = stamped(part.txn, stamp)
        return { type: 'prepare', after, epoch, txn, ended: [], id: this.#id, primary, mayWait }
      })
    } catch (error) {
      if (asAlthingError(error).outcome === 'none') this.#locked.delete(shard)
      throw error
    }
  }

  async #commit(revision: number, succeeded: boolean): Promise<TxnReply[]> {
    const others = this.#parts.slice(1)
    const ids = others.map(({ shard }) => shard.id)
    let primaryReply: TxnReply
    try {
      primaryReply = await this.#finish(this.#primary, revision, succeeded, ids)
    } catch (error) {
      if (asAlthingError(error).outcome === 'none') this.#abort()
      throw error
    }
    // The commit is decided, so the locks must be released whether or not the caller keeps waiting.
    const finished = this.#finishAll(others, revision, succeeded)
    finished
      .then(() => this.#commands.ask(this.#primary.shard.id, { type: 'forget', id: this.#id }, {}))
      .catch(() => {})
    try {
      return [primaryReply, ...(await this.#call.join(finished))]
    } catch (cause) {
      const { code, message } = asAlthingError(cause)
      const problem = `the transaction is committed, but not all of its shards have answered: ${message}`
      const keepsCode = code === 'aborted' || code === 'closed'
      throw new AlthingError(keepsCode ? code : 'timeout', problem, { outcome: 'unknown', cause })
    }
  }

  /** Finishes a read-only transaction, which needs no decision. A shard that still has its locks reads under them. */
  async #release(revision: number, succeeded: boolean): Promise<TxnReply[]> {
    const finished = this.#finishAll(this.#parts, revision, succeeded)
    return await this.#call.join(finished).catch((error: unknown) => {
      throw withOutcome(asAlthingError(error), 'none')
    })
  }

  /** Applies the decision at these shards, even if the caller stops waiting. */
  #finishAll(parts: readonly TxnPart[], revision: number, succeeded: boolean): Promise<TxnReply[]> {
    const call = this.#call.detached()
    return Promise.all(parts.map((part) => this.#finish(part, revision, succeeded, [], call)))
  }

  #finish(
    part: TxnPart,
    revision: number,
    succeeded: boolean,
    others: number[],
    call = this.#call,
  ): Promise<TxnReply> {
    const decision = { id: this.#id, revision, succeeded, others }
    return this.#commands.once(part.shard.id, call, (stamp) => ({ type: 'finish', ...stamp, ...decision }))
  }

  /** Aborts, which is safe since only this client could decide to commit. The cluster cleans up after a lost abort. */
  #abort(): void {
    for (const shard of this.#locked) {
      const isPrimary = shard === this.#primary.shard.id
      this.#commands.ask(shard, { type: 'abort', id: this.#id, isPrimary }, {}).catch(() => {})
    }
  }
}
