/** The decay time: after this long, an old average has about a third of its weight. */
const decayMs = 3_000

interface Average {
  ms: number
  atMs: number
}

/**
 * Tracks each instance's latency as a peak EWMA, like Finagle: it rises at once with a slow reply, and falls slowly.
 * A new or long unused instance counts as typical, so it is neither flooded nor starved. The caller passes the time.
 */
export class LatencyAverages {
  readonly #instances = new Map<string, Average>()
  /** The average over the replies of all instances. */
  #typical: Average | undefined

  /** Forgets all instances except these. */
  retain(instanceIds: ReadonlySet<string>): void {
    for (const id of this.#instances.keys()) if (!instanceIds.has(id)) this.#instances.delete(id)
  }

  forget(instanceId: string): void {
    this.#instances.delete(instanceId)
  }

  /** A failure counts only if it was slow, so that an instance which fails fast does not look best. */
  record(instanceId: string, latencyMs: number, isFailure: boolean, nowMs: number): void {
    const expectedMs = this.of(instanceId, nowMs)
    if (isFailure && latencyMs <= expectedMs) return
    const old = this.#instances.get(instanceId)
    const isPeak = old === undefined || latencyMs >= expectedMs
    const ms = isPeak ? latencyMs : blend(expectedMs, latencyMs, nowMs - old.atMs)
    this.#instances.set(instanceId, { ms, atMs: nowMs })
    const typical = this.#typical
    this.#typical =
      typical === undefined
        ? { ms: latencyMs, atMs: nowMs }
        : { ms: blend(typical.ms, latencyMs, nowMs - typical.atMs), atMs: nowMs }
  }

  /** The expected latency in milliseconds, or 0 while no instance has replied. */
  of(instanceId: string, nowMs: number): number {
    const typicalMs = this.#typical?.ms ?? 0
    const average = this.#instances.get(instanceId)
    return average === undefined ? typicalMs : blend(average.ms, typicalMs, nowMs - average.atMs)
  }
}

/** Decays `oldMs` towards `newMs` over `elapsedMs`. */
function blend(oldMs: number, newMs: number, elapsedMs: number): number {
  return newMs + (oldMs - newMs) * Math.exp(-Math.max(0, elapsedMs) / decayMs)
}
