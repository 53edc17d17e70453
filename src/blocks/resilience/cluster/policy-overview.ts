import { prefixRange } from '../../../core/base/bytes.ts'
import type { Duration } from '../../../core/base/duration.ts'
import type { Described } from '../../../core/block/operation.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { CallOptions, Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { configRequirements, ConfigService } from '../../config/config.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import {
  type Forced,
  levelIn,
  levelKey,
  ordersFor,
  resilienceConfig,
  type Values,
} from '../operator-orders.ts'
import { parseRules } from '../policy-rules.ts'
import type { policySummary, state as stateSchema } from '../resilience-operations.ts'
import { policyReportIn, type PolicyStatus, reportsPrefix } from './policy-report.ts'

/** One policy over all instances that have it. */
export type PolicySummary = Described<typeof policySummary>

export type ResilienceState = Described<typeof stateSchema>

export interface Signed {
  /** Stands in the history of the configuration. */
  readonly by: string
  readonly reason?: string | undefined
}

const attemptsMax = 5

/** The policies of all instances, as operators see and steer them. */
export class PolicyOverview {
  readonly #store: Store
  readonly #world: World
  readonly #config: ConfigService

  constructor(store: Store, world: World) {
    this.#store = store
    this.#world = world
    this.#config = new ConfigService({ store, world, accept: configRequirements.needs })
  }

  /** By name: those that an instance has open, and those on which an operator's order stands. */
  async read(options: CallOptions = {}): Promise<ResilienceState> {
    const [{ kvs }, { values }] = await Promise.all([
      readWholeRange(this.#store, prefixRange(reportsPrefix), options),
      this.#orders(options),
    ])
    const found = new Map<string, Seen[]>()
    for (const kv of kvs) {
      const { program = '', policies = [] } = policyReportIn(kv) ?? {}
      for (const status of policies)
        found.set(status.name, [...(found.get(status.name) ?? []), { program, status }])
    }
    const wallMs = this.#world.clock.wallMs()
    const forcedOf = (name: string): Forced | undefined => ordersFor(name, values, wallMs).forced
    for (const name of Object.keys(values))
      if (!found.has(name) && forcedOf(name) !== undefined) found.set(name, [])
    const policies = [...found]
      .map(([name, seen]) => ({ ...summaryOf(name, seen), forced: forcedOf(name) }))
      .sort((a, b) => (a.name < b.name ? -1 : 1))
    return { level: levelIn(values), policies }
  }

  /** Until then no call is made (`open`), or all are (`closed`), whatever the breakers say. */
  async force(
    name: string,
    state: Forced['state'],
    forMs: number,
    signed: Signed,
    options?: CallOptions,
  ): Promise<Forced> {
    const forced: Forced = {
      state,
      untilMs: this.#world.clock.wallMs() + forMs,
      by: signed.by,
      reason: signed.reason,
    }
    await this.#change(name, { forced }, signed, options)
    return forced
  }

  /** Breakers decide again. */
  async release(name: string, signed: Signed, options?: CallOptions): Promise<void> {
    await this.#change(name, { forced: undefined }, signed, options)
  }

  /** Throws `invalid-argument`. Undefined `calls`: as the programs say. */
  async limit(
    name: string,
    limit: { readonly calls: number; readonly every?: Duration | undefined } | undefined,
    signed: Signed,
    options?: CallOptions,
  ): Promise<void> {
    if (limit !== undefined) parseRules({ limit: withoutUndefined(limit) }, { world: this.#world })
    await this.#change(name, { limit }, signed, options)
  }

  async level(level: number, signed: Signed, options: CallOptions = {}): Promise<void> {
    await this.#config.set(resilienceConfig, { [levelKey]: level }, { ...written(signed), ...options })
  }

  async #orders(options: CallOptions): Promise<{ readonly values: Values; readonly version: number }> {
    const { stable, latest } = await this.#config.get(resilienceConfig, options)
    const plain = Object.entries(stable.values).flatMap(([key, shown]) =>
      shown.isSecret ? [] : [[key, shown.value]],
    )
    return { values: Object.fromEntries(plain) as Values, version: latest }
  }

  /** Others may change the same configuration at the same time. A part that is undefined is taken away. */
  async #change(
    name: string,
    parts: Readonly<Record<string, object | undefined>>,
    signed: Signed,
    options: CallOptions = {},
  ): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const { values, version } = await this.#orders(options)
      const before = values[name]
      const after = withoutUndefined({ ...(before as Values | undefined), ...parts })
      const how = { ...written(signed), ...options, expectedVersion: version }
      try {
        if (Object.keys(after).length > 0) await this.#config.set(resilienceConfig, { [name]: after }, how)
        else if (before !== undefined) await this.#config.unset(resilienceConfig, [name], how)
        return
      } catch (error) {
        if (!isAlthingError(error, 'conflict') || attempt === attemptsMax) throw error
      }
    }
  }
}

function withoutUndefined<T extends object>(value: T): T {
  return JSON.parse(JSON.stringify(value)) as T
}

interface Seen {
  readonly program: string
  readonly status: PolicyStatus
}

function written({ by, reason }: Signed): { readonly author: string; readonly message?: string } {
  return reason === undefined ? { author: by } : { author: by, message: reason }
}

function summaryOf(name: string, seen: readonly Seen[]): Omit<PolicySummary, 'forced'> {
  const statuses = seen.map(({ status }) => status)
  const sum = (count: (status: PolicyStatus) => number): number =>
    statuses.reduce((all, each) => all + count(each), 0)
  const open = seen.filter(({ status }) => status.state !== 'closed')
  const witnesses = open.flatMap(
    ({ program, status: { change } }) => change?.programs ?? (change ? [program] : []),
  )
  const refusers = new Set(statuses.flatMap(({ refusing }) => refusing.map(({ by }) => by)))
  return {
    name,
    instances: seen.length,
    open: open.length,
    refusing: [...refusers].map((by) => {
      const since = statuses.flatMap(({ refusing }) => refusing.filter((each) => each.by === by))
      return { by, instances: since.length, sinceMs: Math.min(...since.map(({ sinceMs }) => sinceMs)) }
    }),
    seenBy: [...new Set(witnesses)].slice(0, 10),
    alone: seen.filter(({ status }) => status.change?.isAlone === true).map(({ program }) => program),
    problem: (open[0]?.status ?? statuses.find(({ problem }) => problem !== undefined))?.problem,
    calls: sum((each) => each.calls),
    failures: sum((each) => each.failures),
    timeouts: sum((each) => each.timeouts),
    retries: sum((each) => each.retries),
    fallbacks: sum((each) => each.fallbacks),
    refused: sum(({ refused }) => Object.values(refused).reduce((all, each) => all + each, 0)),
    limit: statuses[0]?.limit,
  }
}
