import { assertKnownOptions } from '../core/contracts/known-options.ts'
import { detached } from '../core/base/async-context.ts'
import { errorText } from '../core/base/error-text.ts'
import { isAlthingError } from '../core/contracts/errors.ts'
import type { Store } from '../core/contracts/store.ts'
import type { World } from '../core/contracts/world.ts'
import type { ResilienceService } from '../blocks/resilience/resilience-service.ts'
import { type RequestStep, textReply, type Visit, type WebReply } from './visit.ts'
import { healthOf } from '../core/contracts/store-health.ts'

export interface HealthRules<Native> {
  /** Decides whether a request may see why a health check fails. By default, none may. */
  readonly details?: (request: Native) => boolean
}

export interface HealthParts {
  readonly world: Pick<World, 'clock'>
  readonly raw: Store
  readonly resilience: Pick<ResilienceService, 'views'>
}

/** Kubernetes probes time out after one second. */
const storeTimeoutMs = 800
/** One check of the store serves all probes for this long. */
const storeCheckTtlMs = 1_000

/** Answers `/livez` and `/readyz`. */
export class Health<Native> implements RequestStep<Native> {
  readonly #parts: HealthParts
  readonly #rules: HealthRules<Native>
  readonly #isDraining: () => boolean
  #store: { readonly problem: Promise<string | undefined>; readonly untilMs: number } | undefined

  constructor(parts: HealthParts, rules: HealthRules<Native>, isDraining: () => boolean) {
    assertKnownOptions(rules, ['details'])
    this.#isDraining = isDraining
    this.#parts = parts
    this.#rules = rules
  }

  enter(visit: Visit<Native>): WebReply | undefined | Promise<WebReply> {
    const { method, target } = visit.request
    if (method !== 'GET' && method !== 'HEAD') return undefined
    const [path, query = ''] = target.split('?', 2)
    // Always alive: a restart would fix none of the problems that /readyz reports.
    if (path === '/livez') return textReply(200, 'ok\n', 'text/plain')
    return path === '/readyz' ? this.#readiness(visit, new URLSearchParams(query)) : undefined
  }

  async #readiness({ native }: Visit<Native>, query: URLSearchParams): Promise<WebReply> {
    // All instances share the store. If they all left the load balancer, routes that need no store would fail too.
    const needsStore = query.getAll('include').includes('store')
    const health = healthOf(this.#parts.raw)
    const problems: Record<string, string> = {}
    const storeProblem = needsStore
      ? (health.refusal(true)?.message ?? (await this.#storeProblem()))
      : undefined
    if (storeProblem !== undefined) problems['store'] = storeProblem
    if (this.#isDraining()) problems['drain'] = 'this instance is about to stop'
    const isReady = Object.keys(problems).length === 0
    const status = isReady ? 200 : 503
    if (this.#rules.details?.(native) !== true)
      return textReply(status, isReady ? 'ok\n' : 'not ready\n', 'text/plain')
    // Open circuit breakers do not affect readiness, since the other instances have the same dependencies.
    const breakers = Object.fromEntries(this.#parts.resilience.views.map(({ name, state }) => [name, state]))
    const details = { isReady, problems, breakers, store: health.state }
    return textReply(status, `${JSON.stringify(details)}\n`, 'application/json')
  }

  #storeProblem(): Promise<string | undefined> {
    const nowMs = this.#parts.world.clock.monotonicMs()
    if (this.#store === undefined || this.#store.untilMs <= nowMs)
      this.#store = { problem: detached(() => this.#askStore()), untilMs: nowMs + storeCheckTtlMs }
    return this.#store.problem
  }

  async #askStore(): Promise<string | undefined> {
    try {
      await this.#parts.raw.range({ key: '/althing/', countOnly: true }, { timeoutMs: storeTimeoutMs })
      return undefined
    } catch (error) {
      // A refusal shows that the store is reachable.
      return isAlthingError(error, 'permission-denied') ? undefined : errorText(error)
    }
  }
}
