import { grouped } from '../../../core/base/grouped.ts'
import type { RulePlan } from './alert-rule.ts'
import { CounterGrowth } from './counter-growth.ts'
import { type KnownHours, UsualHours } from './usual-hours.ts'
import type { Sample } from '../../../core/metrics/metric-table.ts'

export type Labels = Readonly<Record<string, string>>

/** What a rule says of one of its groups now. */
export interface Reading {
  readonly labels: Labels
  readonly value: number | undefined
  /** `between`: neither bad enough to begin an alert, nor well enough to end one. */
  readonly state: 'bad' | 'between' | 'well'
}

/** Series and groups of one rule; more are left out. */
const maxSeries = 2_000
const maxGroups = 100
const worstFirst: readonly Reading['state'][] = ['bad', 'between', 'well']

/** Of one rule: reads its metric, with what has to be remembered for that. */
export class AlertReadings {
  readonly plan: RulePlan
  readonly #growth = new Map<string, CounterGrowth>()
  readonly #hours = new Map<string, UsualHours>()
  readonly #nodes = new Set<string | undefined>()

  constructor(plan: RulePlan, hours: ReadonlyMap<string, KnownHours> = new Map()) {
    this.plan = plan
    for (const [group, known] of hours) this.#hours.set(group, new UsualHours(known))
  }

  /** `onHours`: told of each group that knows more of its usual hours. */
  read(
    samples: readonly Sample[],
    nowMs: number,
    onHours: (group: string, known: KnownHours) => void = () => {},
  ): Reading[] {
    const { rule, by } = this.plan
    const wanted = Object.entries(rule.where ?? {})
    const series = samples
      .filter(
        ({ name, labels }) => name === rule.metric && wanted.every(([key, value]) => labels[key] === value),
      )
      .slice(0, maxSeries)
    if (rule.absent === true)
      return [{ labels: {}, value: undefined, state: series.length === 0 ? 'bad' : 'well' }]
    const measured = series.flatMap((each) => {
      const value = this.#measure(each, nowMs)
      return value === undefined ? [] : [{ labels: each.labels, value }]
    })
    for (const { labels } of samples) this.#nodes.add(labels['node'])
    for (const [key, growth] of this.#growth) if (growth.lastMs !== nowMs) this.#growth.delete(key)
    const groups = grouped(measured, ({ labels }) => groupOf(labels, by))
    // Usual hours are stored for each group, so only the first ones get them.
    const judged = [...groups].slice(0, rule.unusual === undefined ? maxSeries : maxGroups)
    const readings = judged.map(([group, members]) => {
      const value = this.#combine(members.map((each) => each.value))
      const state =
        rule.unusual === undefined ? this.#compare(value) : this.#compareHours(group, value, nowMs, onHours)
      return { labels: labelsOf(group), value, state }
    })
    return readings
      .sort((a, b) => worstFirst.indexOf(a.state) - worstFirst.indexOf(b.state))
      .slice(0, maxGroups)
  }

  /** `undefined`: not known yet. */
  #measure({ name, labels, value }: Sample, nowMs: number): number | undefined {
    const { measure, overMs, rule } = this.plan
    if (measure === 'value') return value
    if (measure === 'age') return nowMs / 1_000 - value
    const key = JSON.stringify([name, labels])
    let growth = this.#growth.get(key)
    if (growth === undefined) {
      // A series that a known node did not have before has counted from 0.
      growth = new CounterGrowth(overMs, this.#nodes.has(labels['node']) ? 0 : value, nowMs)
      this.#growth.set(key, growth)
    }
    growth.add(value, nowMs)
    const { increase, isWhole } = growth.read(nowMs)
    // Part of the time is enough to say that it grew too much, not that it grew too little.
    if (!isWhole && rule.above === undefined) return undefined
    return measure === 'increase' ? increase : increase / (overMs / 1_000)
  }

  #combine(values: readonly number[]): number {
    const { combine } = this.plan
    if (combine === 'sum') return values.reduce((sum, value) => sum + value, 0)
    return values.reduce((a, b) => Math[combine](a, b))
  }

  #compare(value: number): Reading['state'] {
    const { above, below, recovers } = this.plan.rule
    if (above !== undefined) return value > above ? 'bad' : value <= (recovers ?? above) ? 'well' : 'between'
    const limit = below ?? 0
    return value < limit ? 'bad' : value >= (recovers ?? limit) ? 'well' : 'between'
  }

  #compareHours(
    group: string,
    value: number,
    nowMs: number,
    onHours: (group: string, known: KnownHours) => void,
  ): Reading['state'] {
    const hours = this.#hours.get(group) ?? new UsualHours()
    this.#hours.set(group, hours)
    if (hours.add(value, nowMs)) onHours(group, hours.known)
    const usual = hours.usual(nowMs)
    if (usual === undefined) return 'well'
    const { unusual } = this.plan.rule
    const { low, high, room } = usual
    const beyond = Math.max(unusual === 'low' ? 0 : value - high, unusual === 'high' ? 0 : low - value)
    return beyond > room ? 'bad' : beyond > 0 ? 'between' : 'well'
  }
}

/** As text, by which a group of series is known. */
export function groupOf(labels: Labels, by: readonly string[]): string {
  return JSON.stringify(by.map((name) => [name, labels[name] ?? '']))
}

function labelsOf(group: string): Labels {
  return Object.fromEntries(JSON.parse(group) as [string, string][])
}
