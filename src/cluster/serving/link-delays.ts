import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { checkRegion } from '../../core/contracts/location.ts'

/** With a longer round trip, callers would time out during the handshake. */
const maxRoundTripMs = 800

/** Simulated round-trip times between regions, for testing on one machine. */
export class LinkDelays {
  readonly #roundTripsMs = new Map<string, number>()
  readonly #regions = new Set<string>()

  /** Parses `eu:us=80ms,eu:asia=300ms`. A bare duration covers all other pairs. Throws `invalid-argument`. */
  constructor(field: string, text: string) {
    for (const part of text.split(',')) {
      const [, a, b, duration = ''] = /^(?:([^:=]*):([^:=]*)=)?([^:=]+)$/.exec(part.trim()) ?? []
      const pair = a === undefined || b === undefined ? [] : [checkRegion(field, a), checkRegion(field, b)]
      const isSameRegion = pair.length > 0 && pair[0] === pair[1]
      if (duration === '' || isSameRegion || this.#roundTripsMs.has(keyOf(pair)))
        throw invalidArgument(field, part, 'a duration, or REGION:REGION=DURATION; each pair once')
      const roundTripMs = durationArgument(field, duration, 0)
      if (roundTripMs > maxRoundTripMs) throw invalidArgument(field, part, `at most ${maxRoundTripMs}ms`)
      this.#roundTripsMs.set(keyOf(pair), roundTripMs)
      for (const region of pair) this.#regions.add(region)
    }
  }

  /** The regions named in the delay settings. */
  get regions(): readonly string[] {
    return [...this.#regions]
  }

  /** Returns the simulated round-trip time between two regions, or 0 if they are the same or either is unset. */
  roundTripMs(a: string | undefined, b: string | undefined): number {
    if (a === undefined || b === undefined || a === b) return 0
    return this.#roundTripsMs.get(keyOf([a, b])) ?? this.#roundTripsMs.get(keyOf([])) ?? 0
  }
}

function keyOf(pair: readonly string[]): string {
  return pair.toSorted().join(':')
}
