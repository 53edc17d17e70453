/** The event loop's delay in milliseconds, since the meter was last reset. */
export interface LoopDelay {
  readonly meanMs: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly maxMs: number
}

/** Measures the delay of the event loop it was made in, in the background. */
export interface LoopDelayMeter {
  read(): LoopDelay
  /** Begins a new period. */
  reset(): void
  /** Idempotent. */
  close(): void
}
