import type { HistogramJson } from './latency-histogram.ts'

/** What one process of the load tells about one second. Counts are of that second alone. */
export interface LoadLine {
  /** The end of the second, on a whole second of the wall clock. */
  readonly atMs: number
  readonly process: string
  /** Interactions that became due. */
  readonly due: number
  /** Interactions that succeeded. */
  readonly answered: number
  /** Those of them that changed something durably. */
  readonly writes: number
  /** Interactions that were refused, or given up after 10 s. */
  readonly errors: number
  readonly retries: number
  readonly online: number
  readonly sockets: number
  /** Posts that were pushed, counted for each agent that got one. */
  readonly pushed: number
  /** From due to done, of those that succeeded and those that failed. */
  readonly histogram: HistogramJson
  /** From a post's time to its arrival. */
  readonly pushDelay: HistogramJson
  /** The same, without the time before a disconnected recipient asked to reconnect. */
  readonly onlinePushDelay?: HistogramJson
  /** How late the load itself was in sending. It is part of the latency. */
  readonly maxLagMs: number
  /** Interactions that failed or took over 1 s, by the `atMs` of the second in which they were due. */
  readonly trouble: readonly (readonly [atMs: number, slow: number, failed: number])[]
  /** Not all agents that are to be online have come yet, so the rate is lower. */
  readonly isJoining: boolean
}
