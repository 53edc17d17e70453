import type { Watch, WatchRequest } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { eventKey } from '../../../core/model/key-span.ts'
import { isInRange, type RevisionEvents } from '../../checkers/event-log.ts'
import type { WatchObservation } from '../../checkers/watch-guarantees.ts'
import { WatchedBatches } from '../watched-batches.ts'
import type { EngineTerms } from './terms.ts'

export interface FollowedWatchOptions {
  readonly world: Pick<World, 'clock' | 'timers'>
  readonly watch: Watch
  /** With the model's keys and revisions. */
  readonly request: WatchRequest & { readonly fromRevision: number }
  /** Set if the watch began at a compacted revision. A resync must then come, at this model revision or a later one. */
  readonly resyncsAt: number | undefined
}

/** A watch on the engine in a differential test, with the batches that it has received. */
export class FollowedWatch extends WatchedBatches {
  readonly #options: FollowedWatchOptions
  #completeUntil = 0

  constructor(options: FollowedWatchOptions) {
    super(options.world, options.watch, '')
    this.#options = options
  }

  /** Waits until it has received all those `changes` that it covers. */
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
