import type { Random } from '../../core/contracts/world.ts'
import { FailureSpread, type RequestScope } from './failure-spread.ts'

export interface OutlierEjectionOptions {
  /** Failures in a row after which an instance is ejected. A refused connection ejects at once. Default 5. */
  readonly maxFailures: number
  /**
   * The length of the first ejection, which doubles with each one that follows soon after. Default 5 s. Each is
   * shortened at random by up to a fifth, so that gateways do not all send traffic back at once.
   */
  readonly ejectMs: number
  /** The longest ejection. Default 60 s. */
  readonly ejectMsMax: number
  /** The share of instances that may be ejected at once, rounded down, but at least one of two. Default 0.5. */
  readonly shareMax: number
}

interface Health {
  failures: number
  /** When the consecutive failures began. */
  failingSinceMs: number | undefined
  /** Whether the failures are confined to one route, or one client. Then the instance itself is not to blame. */
  readonly routes: FailureSpread
  readonly clients: FailureSpread
  /** The number of recent ejections. It resets once the instance has been healthy for as long as its last one. */
  ejections: number
  /** When the last ejection ends, or 0 if there was none. */
  ejectedUntilMs: number
  cause: string
}

/** The largest share by which an ejection is shortened at random. */
const maxJitter = 0.2
/** An instance that has only failed for this long is ejected, even if all those requests had the same route. */
const maxConfinedMs = 30_000

export type OutcomeOfAttempt = 'success' | 'failure' | 'refused'

// Passive health checking: ejects an instance for a while when real requests to it fail. If its first request
// afterwards fails, it is ejected again. The last instance is never ejected. The caller supplies time and randomness.
export class OutlierEjection {
  #options: OutlierEjectionOptions
  readonly #random: Pick<Random, 'float'>
  readonly #health = new Map<string, Health>()

  constructor(options: OutlierEjectionOptions, random: Pick<Random, 'float'>) {
    this.#options = options
    this.#random = random
  }

  /** Applies to future ejections only. */
  reconfigure(options: OutlierEjectionOptions): void {
    this.#options = options
  }

  /** Tracks exactly these instances, and forgets all others. */
  retain(instanceIds: ReadonlySet<string>): void {
    for (const id of this.#health.keys()) if (!instanceIds.has(id)) this.#health.delete(id)
    for (const id of instanceIds) {
      if (!this.#health.has(id))
        this.#health.set(id, {
          failures: 0,
          failingSinceMs: undefined,
          routes: new FailureSpread(),
          clients: new FailureSpread(),
          ejections: 0,
          ejectedUntilMs: 0,
          cause: '',
        })
    }
  }

  /** Forgets an instance whose id a new process has taken, so that the old one's failures do not count. */
  forget(instanceId: string): void {
    this.#health.delete(instanceId)
  }

  isEjected(instanceId: string, nowMs: number): boolean {
    return (this.#health.get(instanceId)?.ejectedUntilMs ?? 0) > nowMs
  }

  /** When the instance's last ejection ended, or will end. */
  endOfEjectionMs(instanceId: string): number | undefined {
    const untilMs = this.#health.get(instanceId)?.ejectedUntilMs ?? 0
    return untilMs === 0 ? undefined : untilMs
  }

  /** The end and cause of the current ejection, if any. */
  ejection(
    instanceId: string,
    nowMs: number,
  ): { readonly untilMs: number; readonly cause: string } | undefined {
    const health = this.#health.get(instanceId)
    if (health === undefined || health.ejectedUntilMs <= nowMs) return undefined
    return { untilMs: health.ejectedUntilMs, cause: health.cause }
  }

  /** Returns true if this outcome ejects the instance. A failure without a `scope` concerns the whole instance. */
  record(
    instanceId: string,
    outcome: OutcomeOfAttempt,
    cause: string,
    nowMs: number,
    scope?: RequestScope,
  ): boolean {
    const health = this.#health.get(instanceId)
    if (health === undefined) return false
    if (outcome === 'success') {
      health.failures = 0
      health.failingSinceMs = undefined
      health.routes.succeeded(scope?.route)
      health.clients.succeeded(scope?.client)
      if (nowMs - health.ejectedUntilMs > this.#ejectionMs(health.ejections)) health.ejections = 0
      return false
    }
    health.failures += 1
    const isConfined = noteFailure(health, outcome === 'refused' ? undefined : scope, nowMs)
    if (outcome === 'failure' && (isConfined || health.failures < this.#options.maxFailures)) return false
    if (health.ejectedUntilMs > nowMs || !this.#mayEject(nowMs)) return false
    health.ejections += 1
    health.ejectedUntilMs =
      nowMs + this.#ejectionMs(health.ejections) * (1 - maxJitter * this.#random.float())
    // One more failure after the ejection is enough to eject it again.
    health.failures = this.#options.maxFailures - 1
    health.cause = cause
    return true
  }

  #mayEject(nowMs: number): boolean {
    const total = this.#health.size
    if (total < 2) return false
    let ejected = 0
    for (const health of this.#health.values()) if (health.ejectedUntilMs > nowMs) ejected += 1
    const allowed = Math.min(total - 1, Math.max(1, Math.floor(total * this.#options.shareMax)))
    return ejected < allowed
  }

  #ejectionMs(ejections: number): number {
    const doublings = Math.min(20, Math.max(0, ejections - 1))
    return Math.min(this.#options.ejectMsMax, this.#options.ejectMs * 2 ** doublings)
  }
}

/** Records a failure. Returns true while one route or one client explains all the consecutive failures. */
function noteFailure(health: Health, scope: RequestScope | undefined, nowMs: number): boolean {
  const { routes, clients, failingSinceMs } = health
  routes.failed(scope?.route, failingSinceMs === undefined)
  clients.failed(scope?.client, failingSinceMs === undefined)
  health.failingSinceMs ??= nowMs
  return (routes.isConfined || clients.isConfined) && nowMs - health.failingSinceMs < maxConfinedMs
}
