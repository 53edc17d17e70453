import { asAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { KeyRange } from '../../../core/contracts/store.ts'
import { hindered } from '../model/hindrance.ts'
import { type Footprint, footprintOf } from '../model/prepared-txns.ts'
import type { ShardModel } from '../model/shard-model.ts'
import type { RequestOf } from '../model/shard-requests.ts'
import { eventRevision } from '../../../core/model/key-space.ts'
import { encodeStoreReply } from '../../../core/model/wire.ts'
import type { ReplicatedGroup } from '../../../cluster/replication/replicated-group.ts'
import type { Callback } from '../../../cluster/store/group-copy.ts'
import { ReplicaFreshness } from './replica-freshness.ts'
import { changesAfter } from './shard-changes.ts'
import type { ShardCopyOptions } from './shard-copy.ts'
import type { WaitingCalls } from './waiting-calls.ts'

export interface ShardReadsOptions extends ShardCopyOptions {
  readonly group: ReplicatedGroup
  readonly waiting: WaitingCalls
  model(): ShardModel
  /** Advances the shard's clock through the log. Only the leader can do this. */
  advance(revision: number, done: Callback<unknown>): void
}

/** The longest that a call waits for a lock or an event. It is well within a client's timeout for one attempt. */
export const maxWaitMs = 1_000

/** Serves the reads and watches of one replica of an ordered shard, each with the freshness that it asks for. */
export class ShardReads {
  readonly freshness: ReplicaFreshness
  readonly #options: ShardReadsOptions

  constructor(options: ShardReadsOptions) {
    this.#options = options
    this.freshness = new ReplicaFreshness(options.world.clock, options.group)
  }

  /**
   * Answers at once if this replica is current enough. Otherwise it first catches up with the leader. A `reach-floor`
   * read also needs the shard's clock at its `floor` revision, and only the leader can advance the clock.
   */
  read(request: RequestOf<'read'>, done: Callback<unknown>): void {
    const { group, model, advance } = this.#options
    const { freshness, floor } = request
    const footprint = footprintOf(request.txn)
    const answer = (): void => this.#whenUnlocked(request, footprint, done)
    if (this.#isFreshEnough(request, footprint)) {
      const { clock } = model()
      this.freshness.served(() => footprint.reads.some((range) => this.#hasChanged(range, clock)))
      return answer()
    }
    this.freshness.catchUp(
      guarded(done, () => {
        if (model().clock === 0) throw refusal('unavailable', 'the shard is still starting; try again')
        if (freshness !== 'reach-floor' || model().clock >= floor) return answer()
        if (group.role !== 'leader') throw hindered('behind')
        advance(floor, guarded(done, answer))
      }),
    )
  }

  /**
   * A long poll: answers once there are changes, the range is final up to `until`, the shard's keys move, or time is
   * up.
   */
  events(request: RequestOf<'events'>, done: Callback<unknown>): void {
    const { model, waiting, advance } = this.#options
    const { range, until, epoch, previous } = request
    let { after } = request
    const isReady = (): boolean => {
      const { history, ownership } = model().keys
      if (ownership.epoch !== epoch || after < history.floor) return true
      const settled = model().settledRevision(range)
      const [first] = history.after(after, range)
      if (first !== undefined && eventRevision(first) <= settled) return true
      after = Math.max(after, settled)
      return until > 0 && settled >= until
    }
    if (until > model().clock) advance(until, () => {})
    const answer = (): void => done(undefined, changesAfter(model(), { range, after, previous }))
    waiting.add(isReady, Math.min(request.waitMs, maxWaitMs), guarded(done, answer))
  }

  #isFreshEnough(request: RequestOf<'read'>, footprint: Footprint): boolean {
    const { freshness, floor, maxStalenessMs, epoch } = request
    const { group, model, settings } = this.#options
    if (freshness === 'linearizable' || model().clock < floor || !model().serves(footprint, epoch))
      return false
    if (group.failure !== undefined) return false
    if (settings()?.onPartition === 'refuse' && !group.standing().hasQuorum) return false
    // On the wire, 0 means no bound, and a bound is sent plus one.
    return maxStalenessMs === 0 || this.freshness.isWithin(maxStalenessMs - 1)
  }

  // Answers once no lock is in the way, since a prepared transaction may already be visible on another shard. Only an
  // eventual read does not wait.
  #whenUnlocked(request: RequestOf<'read'>, footprint: Footprint, done: Callback<unknown>): void {
    const { model, waiting } = this.#options
    const isFree = (): boolean => request.freshness === 'any' || !model().prepared.conflictsWith(footprint)
    const answer = (): void => {
      if (!model().serves(footprint, request.epoch)) throw hindered('moved')
      if (!isFree()) throw hindered('locked')
      let revision = model().clock
      for (const range of footprint.reads) revision = Math.min(revision, model().settledRevision(range))
      done(undefined, encodeStoreReply({ ok: true, type: 'txn', reply: model().read(request.txn, revision) }))
    }
    waiting.add(isFree, maxWaitMs, guarded(done, answer))
  }

  #hasChanged(range: KeyRange, after: number): boolean {
    const [first] = this.#options.model().keys.history.after(after, range)
    return first !== undefined
  }
}

/** Returns a callback that runs `work` on success. Its own error, or one that `work` throws, goes to `done`. */
export function guarded(done: Callback<unknown>, work: () => void): (error?: unknown) => void {
  return (error) => {
    if (error !== undefined) return done(asAlthingError(error), undefined)
    try {
      work()
    } catch (cause) {
      done(asAlthingError(cause), undefined)
    }
  }
}
