// Helps outlier ejection to tell a broken instance from one that fails only one route, or only one client.
/** The route that a request asked for, and the client that sent it. */
export interface RequestScope {
  readonly route: string
  readonly client?: string
}

/** After this many consecutive successes, a route or client counts as an instance's only one. */
const soleAfter = 100

/** Names a request's route. The query and segments with digits, which are mostly ids, are left out. */
export function routeOf(target: string): string {
  const [path = ''] = target.split('?', 1)
  return path.replace(/\/[^/\d]*\d[^/]*/g, '/*')
}

/** Tracks whether an instance's consecutive failures all share one route, or all share one client. */
export class FailureSpread {
  #lastServed: string | undefined
  /** Counts down from `soleAfter` since a success last had a different route or client than the one before it. */
  #varietyCountdown = 0
  /** The route or client that all consecutive failures share. Undefined once they differ. */
  #failing: string | undefined

  /** True if the failures share one value, and the instance has recently served another. */
  get isConfined(): boolean {
    if (this.#failing === undefined || this.#lastServed === undefined) return false
    return this.#lastServed !== this.#failing || this.#varietyCountdown > 0
  }

  succeeded(value: string | undefined): void {
    if (value === undefined) return
    this.#varietyCountdown =
      value === (this.#lastServed ?? value) ? Math.max(0, this.#varietyCountdown - 1) : soleAfter
    this.#lastServed = value
  }

  failed(value: string | undefined, isFirst: boolean): void {
    this.#failing = isFirst || value === this.#failing ? value : undefined
  }
}
