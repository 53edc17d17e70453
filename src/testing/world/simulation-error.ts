/** The simulated system, or the harness around it, failed. The message carries the seed that replays it. */
export class SimulationError extends Error {
  override readonly name = 'SimulationError'
  /** The seed of the run. */
  readonly seed: number
  /** Virtual time of the failure. */
  readonly timeMs: number

  /** Creates an error for a failure at the given seed and simulated time. */
  constructor(message: string, seed: number, timeMs: number, cause: unknown) {
    const because =
      cause === undefined ? '' : `: ${cause instanceof Error ? (cause.stack ?? cause.message) : cause}`
    super(`${message} (seed ${seed}, at ${timeMs} ms)${because}`, cause === undefined ? undefined : { cause })
    this.seed = seed
    this.timeMs = timeMs
  }
}
