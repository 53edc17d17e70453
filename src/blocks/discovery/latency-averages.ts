/** After so long, about a third of what was known still counts. */
const memoryMs = 3_000

interface Average {
  ms: number
  atMs: number
}

/**
 * How fast each instance answers. An average rises at once with a slow reply and falls slowly (the peak EWMA of Finagle). An instance that is new, or has not been asked for a while, counts as a
 * typical one: so it is neither flooded nor left out for good. Pure: time is given.
 */
export class LatencyAverages {
  readonly #instances = new Map<string, Average>()
  /** Over all replies. */
  #typical: Average | undefined

  /** Forgets all but these. */
  retain(instanceIds: ReadonlySet<string>): void {
    for (const id of this.#instances.keys()) if (!instanceIds.has(id)) this.#instances.delete(id)
  }

  forget(instanceId: string): void {
    this.#instances.delete(instanceId)
  }

  /** A failure counts only if it was slow: one that fails quickly must not look like the best. */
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

  /** Milliseconds that a reply is expected to take; 0 while nothing is known of any instance. */
  of(instanceId: string, nowMs: number): number {
    const typicalMs = this.#typical?.ms ?? 0
    const own = this.#instances.get(instanceId)
    return own === undefined ? typicalMs : blend(own.ms, typicalMs, nowMs - own.atMs)
  }
}

/** `oldMs` after it has given way to `newMs` for so long. */
function blend(oldMs: number, newMs: number, elapsedMs: number): number {
  return newMs + (oldMs - newMs) * Math.exp(-Math.max(0, elapsedMs) / memoryMs)
}
