import type { Duration } from '../../core/base/duration.ts'

/**
 * One test. It starts processes, uses them, and throws if something is wrong. It runs once for each seed, so it must
 * make its state anew each time. It is itself the simulated process `test`, which never crashes or pauses.
 */
export type Scenario = (sim: Sim) => unknown

export type Handler = (request: Request) => Response | Promise<Response>

export interface ServiceOptions {
  /** The host name in URLs. Processes with the same one share its requests. Default: the name of the process. */
  readonly host?: string
  /** False: the process never crashes, pauses or is cut off, and its clock is right. Default true. */
  readonly faults?: boolean
}

/** For faults that a scenario causes itself. */
export interface ProcessHandle {
  /** Kills the process, and starts it again after `downFor` (default: at once). */
  crash(downFor?: Duration): void
  pause(duration: Duration): void
  /** Cuts it off from all other machines. */
  isolate(duration: Duration): void
}

export interface Sim {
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
  sleep(duration: Duration): Promise<void>
  /** Asks every 100 ms until the condition is true. Rejects after `within` (default '1m'). */
  until(condition: () => unknown, within?: Duration): Promise<void>
  /** Ends all faults, and starts what is down. Then it waits for `settle` (default: not at all). */
  heal(settle?: Duration): Promise<void>
  /** Does real work, such as `import()` or reading a file, while simulated time stands still. */
  real<Result>(work: () => Promise<Result>): Promise<Result>
}
