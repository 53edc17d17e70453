import type { Watch, WatchRequest } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { eventKey, isInRange, type RevisionEvents } from '../../checkers/event-log.ts'
import type { WatchObservation } from '../../checkers/watch-guarantees.ts'
import { WatchedBatches } from '../watched-batches.ts'
import type { EngineTerms } from './terms.ts'

export interface FollowedWatchOptions {
  readonly world: Pick<World, 'clock' | 'timers'>
  readonly watch: Watch
  /** In the model's terms. */
  readonly request: WatchRequest & { readonly fromRevision: number }
  /** It was set at a revision that was compacted: a resync is due, at this revision of the model or a later one. */
  readonly resyncsAt: number | undefined
}

/** A watch of the engine, with all that it has brought. */
export class FollowedWatch extends WatchedBatches {
  readonly #options: FollowedWatchOptions
  #completeUntil = 0

  constructor(options: FollowedWatchOptions) {
    super(options.world, options.watch, '')
    this.#options = options
  }

  /** Until it has brought all of `changes` that it was set for. */
  async settle(terms: EngineTerms, changes: readonly RevisionEvents[]): Promise<void> {
    const { request, resyncsAt } = this.#options
    const last = changes.findLast(
      ({ revision, events }) =>
        revision >= request.fromRevision && events.some((event) => isInRange(request, eventKey(event))),
    )
    const due = Math.max(last?.revision ?? 0, resyncsAt ?? 0)
    if (due > 0) await this.told(terms.revision(due))
    this.#completeUntil = Math.max(this.#completeUntil, changes.at(-1)?.revision ?? 0)
  }

  observation(terms: EngineTerms): WatchObservation {
    const { request } = this.#options
    const batches = this.batches.map((batch) => terms.modelBatch(batch))
    return { name: JSON.stringify(request), request, batches, completeUntil: this.#completeUntil }
  }
}
