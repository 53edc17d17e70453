import { AlthingError, asAlthingError, withOutcome } from '../../../core/contracts/errors.ts'
import type { TxnReply } from '../../../core/contracts/store.ts'
import { hindered, hindranceOf } from '../model/hindrance.ts'
import { txnId } from '../model/prepared-txns.ts'
import { stamped } from '../model/shard-requests.ts'
import type { ShardCommands } from './shard-commands.ts'
import type { TimedCall } from './timed-call.ts'
import type { TxnPart } from '../model/shard-map.ts'

/**
 * One attempt at a transaction across shards: two-phase commit over two-phase locking, so the store stays strictly serializable.
 *
 *     prepare   every shard locks its keys, and tells whether its comparisons hold, and its time
 *     finish    first at the primary, the shard with the lowest id: that is the decision. Then at the others
 *
 * The client coordinates, but keeps nothing that others need. If it dies, the keeper asks the primary, which aborts unless it has decided.
 */
export class TwoPhaseTxn {
  readonly #commands: ShardCommands
  readonly #call: TimedCall
  readonly #parts: readonly TxnPart[]
  readonly #primary: TxnPart
  /** Shards that may hold locks. */
  readonly #locked = new Set<number>()
  #id = ''

  constructor(commands: ShardCommands, call: TimedCall, parts: readonly TxnPart[]) {
    this.#commands = commands
    this.#call = call
    this.#parts = parts
    this.#primary = parts[0] as TxnPart
  }

  /**
   * Resolves with the reply of each part. `inTurn`: it takes the locks one shard after the other, and waits for them; that is slower, but free of deadlocks and of
   * endless retries. Otherwise it asks all at once, and fails at the first lock. A failure with a hindrance has changed nothing.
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
    const newest = Math.max(...votes.map(({ revision }) => revision))
    const writes = this.#parts.some(({ txn }) =>
      txn[succeeded ? 'then' : 'else'].some(({ op }) => op !== 'range'),
    )
    return await (writes ? this.#commit(newest + 1, succeeded) : this.#release(newest, succeeded))
  }

  async #prepareAll(after: number): Promise<TxnReply[]> {
    const others = this.#parts.slice(1)
    let votes: Promise<TxnReply>[] = []
    // The others need the id, which is known when the primary's request has its stamp.
    const first = this.#prepare(this.#primary, after, false, () => {
      votes = others.map((part) => this.#prepare(part, after, false))
      for (const vote of votes) vote.catch(() => {})
    })
    await Promise.allSettled([first])
    // An abort must not overtake a request that is still under way.
    await Promise.allSettled(votes)
    return await Promise.all([first, ...votes])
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

  async #prepare(part: TxnPart, after: number, mayWait: boolean, named?: () => void): Promise<TxnReply> {
    const { id: shard, epoch } = part.shard
    const primary = this.#primary.shard.id
    let isNamed = false
    try {
      return await this.#commands.once(shard, this.#call, (stamp) => {
        // The others may have been given the id of the session that has expired.
        if (isNamed && named !== undefined) throw hindered('gone')
        isNamed = true
        if (shard === primary) this.#id = txnId(stamp, this.#commands.secret())
        this.#locked.add(shard)
        named?.()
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
    let first: TxnReply
    try {
      first = await this.#finish(this.#primary, revision, succeeded, ids)
    } catch (error) {
      if (asAlthingError(error).outcome === 'none') this.#abort()
      throw error
    }
    // It is decided: the locks should go, whether or not the caller waits.
    const patient = this.#call.detached()
    const finished = Promise.all(others.map((part) => this.#finish(part, revision, succeeded, [], patient)))
    finished
      .then(() => this.#commands.ask(this.#primary.shard.id, { type: 'forget', id: this.#id }, {}))
      .catch(() => {})
    try {
      return [first, ...(await this.#call.join(finished))]
    } catch (cause) {
      const { code, message } = asAlthingError(cause)
      const problem = `the transaction is committed, but not all of its shards have answered: ${message}`
      const isOwn = code === 'aborted' || code === 'closed'
      throw new AlthingError(isOwn ? code : 'timeout', problem, { outcome: 'unknown', cause })
    }
  }

  /** Nothing is written, so nothing is decided. A shard that still had the locks has read what they protected. */
  async #release(revision: number, succeeded: boolean): Promise<TxnReply[]> {
    const patient = this.#call.detached()
    const finished = Promise.all(
      this.#parts.map((part) => this.#finish(part, revision, succeeded, [], patient)),
    )
    return await this.#call.join(finished).catch((error: unknown) => {
      throw withOutcome(asAlthingError(error), 'none')
    })
  }

  #finish(
    part: TxnPart,
    revision: number,
    succeeded: boolean,
    others: number[],
    call = this.#call,
  ): Promise<TxnReply> {
    const id = this.#id
    return this.#commands.once(part.shard.id, call, (stamp) => ({
      type: 'finish',
      ...stamp,
      id,
      revision,
      succeeded,
      others,
    }))
  }

  /** Only this client could decide to commit, and it has not. What does not arrive is left to the keeper. */
  #abort(): void {
    for (const shard of this.#locked) {
      const isPrimary = shard === this.#primary.shard.id
      this.#commands.ask(shard, { type: 'abort', id: this.#id, isPrimary }, {}).catch(() => {})
    }
  }
}
