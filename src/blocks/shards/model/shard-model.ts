import { invalidArgument, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { type KeyRange, type Operation, storeLimits, type TxnReply } from '../../../core/contracts/store.ts'
import { everyKey } from '../../../core/model/key-span.ts'
import { UnreadableKeys } from '../../../core/model/layered-versions.ts'
import { storeModelLimits } from '../../../core/model/limits.ts'
import { type FrozenSessions, SessionTable } from '../../../core/model/sessions.ts'
import {
  applyBranch,
  checkBranch,
  evaluateCompares,
  type TxnLeases,
  type TxnMutation,
} from '../../../core/model/txn.ts'
import type { SessionStamp, StoreReply } from '../../../core/model/types.ts'
import { encodeStoreReply } from '../../../core/model/wire.ts'
import { onePositionOf } from './division.ts'
import { handOver, noTransfer, receive, stage, sweep, takeOver } from './handover.ts'
import { hindered } from './hindrance.ts'
import { type Decision, type Footprint, footprintOf, PreparedTxns, stampOfTxn } from './prepared-txns.ts'
import { ShardKeys } from './shard-keys.ts'
import type { RequestOf, ShardCommand } from './shard-requests.ts'
import { holds } from './spans.ts'

/** The most transactions that may be prepared, or decided and not yet forgotten. `prepare` fails beyond it. */
const maxOpenTxns = 4_096

/**
 * Treats all leases but `ended` as alive. Leases live in the default store, which the leader checked before proposing.
 */
const leasesExcept = (ended: readonly number[]): TxnLeases => ({
  has: (id) => !ended.includes(id),
  move: () => {},
})
const anyLease = leasesExcept([])

/**
 * One shard of an ordered store, as a deterministic state machine. Its revisions are Lamport times: a change gets one
 * above the shard's clock and above `after`, the last that its caller has seen. A cross-shard transaction locks its
 * keys in `prepare`, then commits above the clocks of all its shards in `finish`.
 *
 * `hindered(...)` is a rejection that the client retries. `shard-requests.ts` describes each command.
 */
export class ShardModel {
  keys = new ShardKeys({ by: 'hash', spans: [], epoch: 0, since: 0, hasStrangers: false }, 0)
  /** The Lamport clock. It is 0 until the `begin` command. */
  clock = 0
  transfer = noTransfer
  readonly prepared = new PreparedTxns()
  readonly decisions = new Map<string, Decision>()
  readonly sessions: SessionTable

  constructor(sessions?: FrozenSessions) {
    this.sessions = new SessionTable(storeModelLimits, sessions)
  }

  /** Applies a command. Returns its reply as wire values, or the `AlthingError` that rejected it without effect. */
  apply(command: ShardCommand): unknown {
    try {
      return this.#apply(command)
    } catch (error) {
      if (isAlthingError(error) && !(error instanceof UnreadableKeys)) return error
      throw error
    }
  }

  /** Returns the revision up to which every change to the range has been applied. */
  settledRevision(range: KeyRange): number {
    return Math.min(this.clock, this.prepared.settledRevision(range))
  }

  /**
   * Whether this shard owns the keys. For a range, the caller's map must have this shard's `epoch` (its last transfer).
   */
  serves({ reads, writes }: Footprint, epoch: number): boolean {
    const { ownership } = this.keys
    const isServed = (range: KeyRange): boolean => {
      const position = onePositionOf(ownership.by, range)
      return position === undefined ? epoch === ownership.epoch : holds(ownership.spans, position)
    }
    return reads.every(isServed) && writes.every(isServed)
  }

  /** Runs a read-only transaction, ignoring locks. */
  read(txn: TxnMutation, revision: number): TxnReply {
    const succeeded = evaluateCompares(this.keys, txn.compare)
    const branch = succeeded ? txn.then : txn.else
    const replies = applyBranch(this.keys, anyLease, branch, checkBranch(this.keys, anyLease, branch))
    return { revision, succeeded, replies }
  }

  #apply(command: ShardCommand): unknown {
    switch (command.type) {
      case 'begin':
        return this.#begin(command)
      case 'open':
        return this.sessions.open(command.owner)
      case 'txn':
        return this.#once(command.txn, () => this.#txn(command))
      case 'prepare':
        return this.#once(command.txn, () => this.#prepare(command))
      case 'finish':
        return this.#once(command, () => this.#finish(command))
      case 'abort':
        return this.#abort(command)
      case 'forget':
        return this.decisions.delete(command.id)
      case 'advance':
        return (this.clock = Math.max(this.clock, command.revision))
      case 'endLeases':
        return this.#endLeases(command)
      case 'compact':
        return this.#compact(command.revision)
      case 'receive':
        return receive(this, command)
      case 'sweep':
        return sweep(this, command)
      case 'stage':
        return stage(this, command)
      case 'handOver':
        return handOver(this, command)
      case 'takeOver':
        return takeOver(this, command)
    }
  }

  #begin({ by, spans }: RequestOf<'begin'>): null {
    if (this.clock > 0) return null
    this.clock = 1
    this.keys.ownership = { ...this.keys.ownership, by, spans }
    return null
  }

  /** Runs a command once. A rejection is kept too, or a late duplicate could succeed once the keys are free. */
  #once(stamp: SessionStamp, work: () => TxnReply): unknown {
    const earlierReply = stamp.session === 0 ? undefined : this.sessions.admit(stamp)
    if (earlierReply !== undefined) return encodeStoreReply(earlierReply)
    let reply: StoreReply
    try {
      reply = { ok: true, type: 'txn', reply: work() }
    } catch (error) {
      if (!isAlthingError(error) || error instanceof UnreadableKeys) throw error
      reply = { ok: false, error: error.toJSON() }
    }
    this.sessions.keep(stamp, reply)
    return encodeStoreReply(reply)
  }

  #assertRunnable(txn: TxnMutation, epoch: number): void {
    // The history differs between replicas, so a command must not read it.
    if (txn.then.some(readsThePast) || txn.else.some(readsThePast))
      throw invalidArgument('revision', 'given', 'left out in a command to a shard')
    const footprint = footprintOf(txn)
    if (!this.serves(footprint, epoch)) throw hindered('moved')
    if (this.prepared.conflictsWith(footprint)) throw hindered('locked')
  }

  #txn({ txn, after, epoch, ended }: RequestOf<'txn'>): TxnReply {
    this.#assertRunnable(txn, epoch)
    const succeeded = evaluateCompares(this.keys, txn.compare)
    const branch = succeeded ? txn.then : txn.else
    const budget = checkBranch(this.keys, leasesExcept(ended), branch)
    this.clock = Math.max(this.clock, after)
    this.keys.revision = this.clock + 1
    const replies = applyBranch(this.keys, anyLease, branch, budget)
    if (replies.some((reply) => reply.op === 'put' || (reply.op === 'delete' && reply.deleted > 0)))
      this.clock++
    return { revision: this.clock, succeeded, replies }
  }

  #prepare({ txn, after, epoch, ended, id, primary }: RequestOf<'prepare'>): TxnReply {
    this.#assertRunnable(txn, epoch)
    if (this.transfer.isClosing) throw hindered('locked')
    if (this.prepared.size + this.decisions.size >= maxOpenTxns)
      throw refusal('overloaded', `the shard is at its limit of ${maxOpenTxns} open cross-shard transactions`)
    // Check both branches now, because `finish` must not fail.
    checkBranch(this.keys, leasesExcept(ended), txn.then)
    checkBranch(this.keys, leasesExcept(ended), txn.else)
    const revision = Math.max(this.clock, after)
    this.prepared.add({ id, primary, revision, txn })
    return { revision, succeeded: evaluateCompares(this.keys, txn.compare), replies: [] }
  }

  #finish({ id, revision, succeeded, others }: RequestOf<'finish'>): TxnReply {
    const prepared = this.prepared.take(id)
    if (prepared === undefined) throw hindered('gone')
    if (others.length > 0) this.decisions.set(id, { id, revision, succeeded, others })
    this.clock = Math.max(this.clock, revision)
    this.keys.revision = revision
    const branch = succeeded ? prepared.txn.then : prepared.txn.else
    const replies = applyBranch(this.keys, anyLease, branch, { bytes: storeLimits.rangeReplyBytesMax })
    return { revision, succeeded, replies }
  }

  #abort({ id, isPrimary }: RequestOf<'abort'>): Decision | null {
    const decision = this.decisions.get(id)
    if (decision !== undefined) return decision
    this.prepared.take(id)
    if (!isPrimary) return null
    // Reject a `prepare` that is still in flight, or its client could commit what other shards have aborted.
    const stamp = stampOfTxn(id)
    const earlierReply = this.sessions.admit(stamp)
    if (earlierReply === undefined) this.sessions.keep(stamp, { ok: false, error: hindered('gone').toJSON() })
    // The session has no room to remember the rejection, so the caller must try again.
    else if (!earlierReply.ok && earlierReply.error.code === 'overloaded' && !this.sessions.hasReply(stamp))
      throw hindered('locked')
    return null
  }

  /** Deletes the keys of ended leases, and returns the clock. */
  #endLeases({ leases, after }: RequestOf<'endLeases'>): number {
    const keys = leases.flatMap((lease) => this.keys.keysOf(lease))
    if (this.prepared.conflictsWith({ reads: [], writes: keys.map((key) => ({ key })) }))
      throw hindered('locked')
    if (keys.length === 0) return this.clock
    this.keys.revision = this.clock = Math.max(this.clock, after) + 1
    const isDeletedInBulk = this.keys.deleteLarge(everyKey, keys) > 0
    if (!isDeletedInBulk) for (const key of keys) this.keys.delete(key)
    return this.clock
  }

  #compact(revision: number): number {
    this.clock = Math.max(this.clock, revision)
    this.keys.history.forget(revision)
    return this.keys.history.floor
  }
}

export function readsThePast(operation: Operation): boolean {
  return operation.op === 'range' && operation.revision !== undefined
}
