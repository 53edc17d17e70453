import type { Duration } from '../../core/base/duration.ts'

/** How often a health check runs, and how many results change an instance's health. */
export interface CheckSchedule {
  /** The delay between the end of one check and the start of the next. Default: `'5s'`. */
  readonly interval?: Duration
  /** The time limit for each check. Default: `'2s'`. */
  readonly timeout?: Duration
  /** Failures in a row that make a healthy instance unhealthy. Default 3. */
  readonly unhealthyAfter?: number
  /** Successes in a row that make an unhealthy instance healthy. Default 2. */
  readonly healthyAfter?: number
  /** Keeps an instance unhealthy while its health changes too often. See {@link FlapOptions}. */
  readonly flap?: FlapOptions
}

/**
 * Flap damping. After more than `maxChanges` health changes within `window`, an instance stays unhealthy
 * until a whole window passes without one.
 */
export interface FlapOptions {
  /** The number of health changes allowed within `window`. Default: 4. */
  readonly maxChanges?: number
  /** The period over which health changes are counted. Default: `'60s'`. */
  readonly window?: Duration
}

/** A health check that runs as a function in the registering process. */
export interface FunctionCheck extends CheckSchedule {
  /** Passes if it resolves to nothing or true. Fails if it resolves to false, throws, or exceeds `timeout`. */
  readonly run: (signal: AbortSignal) => unknown
}

/** Where an active check runs: in the instance's own process (`'self'`) or on the cluster's nodes (`'cluster'`). */
export type CheckRunner = 'self' | 'cluster'

interface ActiveCheckOptions extends CheckSchedule {
  /**
   * Who runs the check: the registering process (`'self'`, the default) or a cluster node (`'cluster'`),
   * which also detects a hung process.
   */
  readonly by?: CheckRunner
  /** Removes an instance that has been unhealthy for this long. Requires `by: 'cluster'`. Default: never. */
  readonly removeAfter?: Duration
}

/** A health check that requests a URL. */
export interface HttpCheck extends ActiveCheckOptions {
  /** The URL to request with GET, without credentials. Redirects are not followed. */
  readonly http: string
  /** The healthy HTTP status, or an inclusive range. Default: `[200, 299]`. */
  readonly expectStatus?: number | readonly [number, number]
}

/** A health check that opens a TCP connection. */
export interface TcpCheck extends ActiveCheckOptions {
  /** The `host:port` that must accept a TCP connection. */
  readonly tcp: string
}

/** A health check that runs a program. */
export interface ScriptCheck extends ActiveCheckOptions {
  /** Program and arguments, run without a shell: exit code 0 is healthy. Nodes of a cluster run such checks only where their operator has enabled it. */
  readonly script: readonly [string, ...string[]]
}

export type ActiveCheck = HttpCheck | TcpCheck | ScriptCheck
/** A health check: a function, an HTTP request, a TCP connection or a script. */
export type HealthCheck = FunctionCheck | ActiveCheck

export interface CheckTiming {
  readonly intervalMs: number
  readonly timeoutMs: number
  readonly unhealthyAfter: number
  readonly healthyAfter: number
  readonly flapChangesMax: number
  readonly flapWindowMs: number
}

/** An active health check, as stored in the service registry. */
export interface CheckSpec extends CheckTiming {
  readonly kind: 'http' | 'tcp' | 'script'
  /** The URL, TCP address or executable that the health check probes. */
  readonly target: string
  /** The arguments of a script check. */
  readonly args?: readonly string[]
  /** The inclusive range of statuses that pass an HTTP check. */
  readonly expectStatus?: readonly [number, number]
  readonly by: CheckRunner
  readonly removeAfterMs?: number
}
