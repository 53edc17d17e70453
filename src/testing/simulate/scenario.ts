import type { Duration } from '../../core/base/duration.ts'

/**
 * One test. It starts processes, uses them, and throws if something is wrong. It runs once for each seed, so
 * it must make its state again each time. It is itself the simulated process `test`, which never crashes or
 * pauses.
 */
export type Scenario = (sim: Sim) => unknown

export type Handler = (request: Request) => Response | Promise<Response>

export interface ServiceOptions {
  /** The host name in URLs. Processes with the same one share its requests. Default: the name of the process. */
  readonly host?: string
  /** Whether to inject crashes, pauses, partitions and clock errors into this process. Default: true. */
  readonly faults?: boolean
}

/** Lets a scenario inject faults into a process explicitly. */
export interface ProcessHandle {
  /** Kills the process, and starts it again after `downFor` (default: at once). */
  crash(downFor?: Duration): void
  /** Freezes the process for this long. */
  pause(duration: Duration): void
  /** Partitions the process from all other machines for this long. */
  isolate(duration: Duration): void
}

/** The simulator's API, passed to a scenario. */
export interface Sim {
  /** The seed of this run. */
  readonly seed: number
  /** True milliseconds since the start of the run. `Date.now()` is a process's own clock, which may be wrong. */
  readonly elapsedMs: number
  /**
   * Starts a service. `main` runs again after each crash. If it returns a handler, or an object with a `fetch` method
   * such as a Hono app, the process serves HTTP under its host name.
   */
  start(name: string, main: () => unknown, options?: ServiceOptions): ProcessHandle
  /** Runs a job in a process of its own, again after each crash, until it returns. Then the process ends. */
  run<Result>(
    name: string,
    main: () => Result | Promise<Result>,
    options?: Pick<ServiceOptions, 'faults'>,
  ): Promise<Result>
  /** Stands in for somebody else's service, such as a payment provider. It never crashes, but requests to it have faults. */
  serve(host: string, handler: Handler | { readonly fetch: Handler }): void
  /** Waits for this much simulated time. */
  sleep(duration: Duration): Promise<void>
  /** Asks every 100 ms until the condition is true. Rejects after `within` (default '1m'). */
  until(condition: () => unknown, within?: Duration): Promise<void>
  /** Ends all faults, restarts crashed processes, and then waits for `settle` (default: 0). */
  heal(settle?: Duration): Promise<void>
  /** Does real work, such as `import()` or reading a file, while simulated time stands still. */
  real<Result>(work: () => Promise<Result>): Promise<Result>
}
