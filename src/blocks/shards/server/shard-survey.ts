import type { KeyRange } from '../../../core/contracts/store.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import { everyKey } from '../../../core/model/key-span.ts'
import { walkKeys } from '../../../core/model/layered-versions.ts'
import { positionOf } from '../model/division.ts'
import { middleOf } from '../model/layout.ts'
import type { Decision } from '../model/prepared-txns.ts'
import type { ShardModel } from '../model/shard-model.ts'
import { holds, type Position } from '../model/spans.ts'
import { CallMeter } from './call-meter.ts'

/** The status that a shard's leader reports to the shard keeper. */
export interface Survey {
  /** Prepared transactions, and commit decisions, that have been open so long that their clients may have died. */
  readonly prepared: readonly { readonly id: string; readonly primary: number }[]
  readonly decided: readonly Decision[]
  /** The number of decisions that are kept, of any age. */
  readonly decisions: number
  readonly callsPerSecond: number
  readonly bytes: number
  /** The region from which two thirds of the recent writes came, if there is one. */
  readonly writersRegion: string | null
}

/** The time that a client has to finish a cross-shard transaction. */
const abandonedAfterMs = 2_000
const maxSamples = 256
const maxRegionSamples = 32

/** Samples the calls to a shard's leader: their rate, their keys, and the regions that they come from. */
export class ShardSurvey {
  readonly meter: CallMeter
  readonly #clock: Clock
  /** Ring buffers of the latest calls' keys, and of the latest writes' regions. */
  readonly #keys: string[] = []
  readonly #regions: (string | undefined)[] = []
  #writes = 0
  #firstSeenMs = new Map<string, number>()

  constructor(clock: Clock) {
    this.#clock = clock
    this.meter = new CallMeter(clock)
  }

  called(range: KeyRange | undefined): void {
    if (range !== undefined) this.#keys[this.meter.total % maxSamples] = range.key
    this.meter.count()
  }

  written(region: string | undefined): void {
    this.#regions[this.#writes++ % maxRegionSamples] = region
  }

  take(model: ShardModel): Survey {
    const nowMs = this.#clock.monotonicMs()
    const firstSeenMs = new Map<string, number>()
    const isOld = ({ id }: { readonly id: string }): boolean => {
      const sinceMs = this.#firstSeenMs.get(id) ?? nowMs
      firstSeenMs.set(id, sinceMs)
      return nowMs - sinceMs >= abandonedAfterMs
    }
    const prepared = model.prepared.all.filter(isOld).map(({ id, primary }) => ({ id, primary }))
    const decided = [...model.decisions.values()].filter(isOld)
    this.#firstSeenMs = firstSeenMs
    const isDominant = (region: string | undefined): boolean =>
      this.#regions.filter((each) => each === region).length * 3 >= maxRegionSamples * 2
    return {
      prepared,
      decided,
      decisions: model.decisions.size,
      callsPerSecond: this.meter.perSecond,
      bytes: model.keys.bytes,
      writersRegion: [...new Set(this.#regions)].find(isDominant) ?? null,
    }
  }

  /** Returns the position that halves the recent calls, or `null` if nearly all are for one position. */
  middleOfLoad({ keys: { ownership } }: ShardModel): Position | null {
    const positions = this.#keys
      .map((key) => positionOf(ownership.by, key))
      .filter((position) => holds(ownership.spans, position))
    return this.meter.perSecond === 0 ? null : cutOf(positions.sort(), maxSamples / 4)
  }
}

/** Finds, in steps, the position that halves the keys. Returns `null` if there is none. */
export function* middleOfKeys({ keys }: ShardModel): Generator<void, Position | null, undefined> {
  const { by, spans } = keys.ownership
  // Sample about a thousand keys, evenly spaced.
  const step = Math.ceil(keys.versions.size / 1_024)
  const positions: Position[] = []
  let keyCount = 0
  for (const key of walkKeys(keys.versions.clone(), everyKey)) {
    if (keyCount++ % step === 0 && keys.owns(key)) positions.push(positionOf(by, key))
    if (keyCount % 4_096 === 0) yield
  }
  const cut = cutOf(positions.sort(), 2)
  if (cut !== null || by === 'range' || keyCount > maxSamples) return cut
  // A hashed shard with few keys can still be split, in the middle of its hashes.
  return middleOf(spans) ?? null
}

/** Returns the cut that divides sorted positions most evenly, with at least a tenth on each side. */
function cutOf(positions: readonly Position[], minCount: number): Position | null {
  const { length } = positions
  if (length < minCount) return null
  const middle = Math.floor(length / 2)
  for (let distance = 0; distance <= length * 0.4; distance++)
    for (const i of [middle - distance, middle + distance])
      if (i > 0 && i < length && positions[i - 1] !== positions[i]) return positions[i] as Position
  return null
}
