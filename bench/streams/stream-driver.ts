export interface BenchEvent {
  readonly key: string
  /** Milliseconds since 1970. */
  readonly at: number
}

export type Side = 'left' | 'right'

/** `window` counts the events of the left side for each key; `join` pairs those of both sides. */
export interface StreamLogic {
  readonly kind: 'window' | 'join'
  /** The size of the windows, or the reach of the join. */
  readonly spanMs: number
}

/** `at`: the end of the window, or the later time of the pair. `n`: the count, or 1. */
export interface BenchResult extends BenchEvent {
  readonly n: number
}

/** Two inputs, one output, and a job between them that commits its results with its positions. */
export interface StreamDriver {
  publish(side: Side, events: readonly BenchEvent[]): Promise<unknown>
  /** Resolves when it has done the `count` events that were published to each side that it reads. */
  catchUp(count: number): Promise<void>
  /** Works on events as they come, as promptly as it can, until the signal fires. */
  follow(signal: AbortSignal): Promise<void>
  /** All results so far; with a signal, also those that come until it fires. */
  results(handle: (result: BenchResult) => void, signal?: AbortSignal): Promise<void>
  close(): Promise<void>
}
