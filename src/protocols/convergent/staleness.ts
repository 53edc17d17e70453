import type { Staleness } from '../../core/contracts/shards.ts'
import type { Core } from './core.ts'
import { isAmong, type Item } from './entry.ts'
import type { ReadRequest } from './requests.ts'
import { merged, noStamps, type Stamps, stampsPerMs } from './stamps.ts'

/** An answered weak read of one key, kept to compare with replies that arrive later. */
export interface Probe {
  readonly seen: Stamps
  readonly wallMs: number
  isChecked: boolean
  isStale: boolean
}

/**
 * Measures how stale weak reads were, by comparing them with late replies from other replicas. A read is behind by
 * the age of the oldest write that it missed, within the skew of the wall clocks.
 */
export class StalenessMeter {
  #checked = 0
  #stale = 0
  #maxBehindMs = 0

  get staleness(): Staleness {
    return { checked: this.#checked, stale: this.#stale, behindMsMax: this.#maxBehindMs }
  }

  probe({ state }: Core, { key, wallMs }: ReadRequest): Probe {
    const seen = merged(state.known, state.get(key)?.seen ?? noStamps)
    return { seen, wallMs, isChecked: false, isStale: false }
  }

  /** Compares a probe with the items of a late reply. */
  check(probe: Probe, items: readonly Item[]): void {
    if (!probe.isChecked) this.#checked += 1
    probe.isChecked = true
    for (const version of items.flatMap(([, { versions }]) => versions)) {
      const behindMs = Math.floor(probe.wallMs) - Math.floor(version.stamp / stampsPerMs)
      if (isAmong(version, probe.seen) || behindMs < 0) continue
      if (!probe.isStale) this.#stale += 1
      probe.isStale = true
      this.#maxBehindMs = Math.max(this.#maxBehindMs, behindMs)
    }
  }
}
