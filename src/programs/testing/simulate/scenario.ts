import type { Duration } from '../../../core/base/duration.ts'

/**
 * A test that starts processes, exercises them, and throws on failure. It runs once per seed, and must create
 * its state each time. It runs in the simulated process `test`, which never crashes or pauses.
 */
export type Scenario = (sim: Sim) => unknown

/** Handles an HTTP request in a simulated service. */
export type Handler = (request: Request) => Response | Promise<Response>

/** Options for a simulated service. */
export interface ServiceOptions {
  /** The service's host name. Requests are spread over processes with the same host. Default: the process name. */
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
  /** The simulated milliseconds since the run began. Unlike `Date.now()`, it is unaffected by clock faults. */
  readonly elapsedMs: number
  /**
   * Starts a service. `main` runs again after each crash. If it returns a handler, or an object with a `fetch` method
   * such as a Hono app, the process serves HTTP under its host name.
   */
  start(name: string, main: () => unknown, options?: ServiceOptions): ProcessHandle
  /** Runs `main` in its own process, restarting it after each crash, and resolves with its result. */
  run<Result>(
    name: string,
    main: () => Result | Promise<Result>,
    options?: Pick<ServiceOptions, 'faults'>,
  ): Promise<Result>
  /**
   * Simulates a third-party service, such as a payment provider. It never crashes, but requests to it are
   * subject to network faults.
   */
  serve(host: string, handler: Handler | { readonly fetch: Handler }): void
  /** Waits for this much simulated time. */
  sleep(duration: Duration): Promise<void>
  /** Polls `condition` every 100 ms until it is true. Rejects after `within` (default: `'1m'`). */
  until(condition: () => unknown, within?: Duration): Promise<void>
  /** Ends all faults, restarts crashed processes, and then waits for `settle` (default: 0). */
  heal(settle?: Duration): Promise<void>
  /** Does real work, such as `import()` or reading a file, while simulated time stands still. */
  real<Result>(work: () => Promise<Result>): Promise<Result>
}
