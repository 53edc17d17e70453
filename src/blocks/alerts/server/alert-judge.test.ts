import { describe, expect, test } from 'vitest'
import { type Alert, AlertJudge } from './alert-judge.ts'
import { type AlertRule, planRule } from './alert-rule.ts'
import type { KnownHours } from './usual-hours.ts'
import type { Sample } from '../../../core/metrics/metric-table.ts'

const minute = 60_000
const hour = 60 * minute
const day = 24 * hour

/** A judge with what it has had stored; its successor begins with that alone. */
class Bench {
  readonly #rules: readonly AlertRule[]
  #judge = new AlertJudge()
  readonly alerts = new Map<string, Alert>()
  readonly hours = new Map<string, KnownHours>()

  constructor(...rules: readonly AlertRule[]) {
    this.#rules = rules
  }

  at(nowMs: number, ...samples: readonly Sample[]): string[] {
    const { alerts, hours } = this.#judge.judge(this.#rules.map(planRule), samples, this.alerts, nowMs)
    for (const [key, alert] of alerts) {
      if (alert === undefined) this.alerts.delete(key)
      else this.alerts.set(key, alert)
    }
    for (const [key, known] of hours) this.hours.set(key, structuredClone(known))
    return this.states
  }

  get states(): string[] {
    return [...this.alerts.values()].map(({ state }) => state)
  }

  takeOver(): void {
    this.#judge = new AlertJudge(this.hours)
  }
}

const sample = (name: string, value: number, labels: Readonly<Record<string, string>> = {}): Sample => ({
  name,
  value,
  labels: { node: '1', ...labels },
})

const heat: AlertRule = {
  name: 'Heat',
  summary: 'at {value} in {room}',
  metric: 'heat',
  by: ['room'],
  above: 30,
}

describe('a threshold', () => {
  test('begins after `for`, and ends only when it was well for `quiet`', () => {
    const bench = new Bench({ ...heat, recovers: 25, for: '2m', quiet: '3m' })
    const at = (minutes: number, value: number) =>
      bench.at(minutes * minute, sample('heat', value, { room: 'a' }))
    expect(at(0, 31)).toEqual(['pending'])
    expect(at(1, 29)).toEqual([])
    expect(at(2, 31)).toEqual(['pending'])
    expect(at(4, 40)).toEqual(['firing'])
    expect([...bench.alerts.values()][0]).toMatchObject({ summary: 'at 40 in a', labels: { room: 'a' } })
    // Between the two bounds it is neither.
    expect(at(5, 28)).toEqual(['firing'])
    expect(at(9, 28)).toEqual(['firing'])
    expect(at(10, 24)).toEqual(['firing'])
    expect(at(12, 26)).toEqual(['firing'])
    expect(at(13, 24)).toEqual(['firing'])
    expect(at(16, 24)).toEqual(['ended'])
  })

  test('a successor goes on where the last judge was', () => {
    const bench = new Bench({ ...heat, for: '2m' })
    bench.at(0, sample('heat', 31))
    bench.takeOver()
    expect(bench.at(2 * minute, sample('heat', 31))).toEqual(['firing'])
    const before = [...bench.alerts.values()]
    bench.takeOver()
    bench.at(3 * minute, sample('heat', 35))
    expect([...bench.alerts.values()]).toEqual(before)
  })

  test('ends when its series or its rule are gone, and is forgotten after a week', () => {
    const bench = new Bench({ ...heat, quiet: 0 })
    bench.at(0, sample('heat', 31))
    expect(bench.at(1)).toEqual(['ended'])
    expect(bench.at(7 * day)).toEqual(['ended'])
    expect(bench.at(7 * day + 2)).toEqual([])
  })

  test('alerts are bounded', () => {
    const rules = Array.from({ length: 30 }, (_, i) => ({ ...heat, name: `Heat${i}` }))
    const rooms = Array.from({ length: 120 }, (_, i) => sample('heat', 99, { room: String(i) }))
    expect(new Bench(...rules).at(0, ...rooms)).toHaveLength(1_000)
  })
})

test('absence is an alert, and presence ends it', () => {
  const bench = new Bench({
    name: 'Gone',
    summary: 'gone',
    metric: 'beat',
    absent: true,
    for: '1m',
    quiet: 0,
  })
  bench.at(0)
  expect(bench.at(minute, sample('other', 1))).toEqual(['firing'])
  expect(bench.at(2 * minute, sample('beat', 0))).toEqual(['ended'])
})

describe('the growth of a counter', () => {
  const errors: AlertRule = {
    ...{ name: 'Errors', summary: 'errors', metric: 'errors_total', quiet: 0 },
    ...{ measure: 'increase', over: '5m', above: 10 },
  }

  test('counts over all nodes, through a restart, and not what was there before', () => {
    const bench = new Bench(errors)
    const at = (minutes: number, one: number, two: number) =>
      bench.at(minutes * minute, sample('errors_total', one), sample('errors_total', two, { node: '2' }))
    expect(at(0, 1_000, 500)).toEqual([])
    expect(at(1, 1_005, 505)).toEqual([])
    expect(at(2, 1, 505)).toEqual(['firing'])
    expect(at(7, 1, 505)).toEqual(['ended'])
  })

  test('a series that is new on a known node began at 0', () => {
    const bench = new Bench(errors)
    bench.at(0, sample('up', 1))
    expect(bench.at(minute, sample('errors_total', 11))).toEqual(['firing'])
  })

  test('too little growth needs the whole time', () => {
    const bench = new Bench({ ...errors, above: undefined, below: 1 })
    expect(bench.at(0, sample('errors_total', 7))).toEqual([])
    expect(bench.at(4 * minute, sample('errors_total', 7))).toEqual([])
    expect(bench.at(5 * minute, sample('errors_total', 7))).toEqual(['firing'])
  })
})

describe('what is unusual for the hour', () => {
  const orders: AlertRule = { name: 'Orders', summary: 'odd', metric: 'orders', unusual: 'either', quiet: 0 }
  /** Much at noon, little at night, and never quite the same. */
  const usual = (atMs: number): number => {
    const noon = 1 - Math.abs((atMs % day) / day - 0.5) * 2
    return 100 + 900 * noon + ((atMs / minute) % 7) * 5
  }
  const live = (bench: Bench, fromMs: number, toMs: number, value = usual): string[] => {
    const seen = new Set<string>()
    for (let atMs = fromMs; atMs < toMs; atMs += minute)
      for (const state of bench.at(atMs, sample('orders', value(atMs)))) seen.add(state)
    return [...seen]
  }

  test('is quiet until it has seen a week, then knows noon from night', () => {
    const bench = new Bench(orders)
    // Nothing yet says that this is wrong.
    expect(
      live(bench, 0, 7 * day, (atMs) => (atMs > 3 * day && atMs < 3 * day + hour ? 0 : usual(atMs))),
    ).toEqual([])
    expect(live(bench, 7 * day, 8 * day)).toEqual([])
    const night = 8 * day + 2 * hour
    const noon = 8 * day + 12 * hour
    const state = (atMs: number, value: number): string[] => {
      const judged = new Bench(orders)
      for (const [key, known] of bench.hours) judged.hours.set(key, known)
      judged.takeOver()
      return judged.at(atMs, sample('orders', value))
    }
    expect(state(noon, 950)).toEqual([])
    expect(state(night, 950)).toEqual(['firing'])
    expect(state(noon, 290)).toEqual(['firing'])
    expect(state(night, 290)).toEqual([])
  })

  test('remembers no more than two weeks', () => {
    const bench = new Bench(orders)
    live(bench, 0, 17 * day)
    const [known = []] = bench.hours.values()
    expect(known.map((days) => days.length)).toEqual(Array(24).fill(14))
  })
})

describe('a rule that makes no sense is refused', () => {
  test.each([
    [{ below: 1 }, 'above and below'],
    [{ above: undefined }, 'no condition'],
    [{ recovers: 31 }, 'recovers'],
    [{ for: 'soon' }, 'soon'],
    [{ over: '2d' }, 'at most a day'],
    [{ above: undefined, absent: true as const }, 'by'],
  ])('%j', (change, message) => {
    expect(() => planRule({ ...heat, ...change })).toThrow(message)
  })
})

describe('no alert is lost', () => {
  const rooms = (first: number, value: number) =>
    Array.from({ length: 100 }, (_, i) => sample('heat', value, { room: String(first + i) }))

  // prometheus#1372
  test('when it comes a second time', () => {
    const bench = new Bench({ ...heat, for: 1, quiet: 0 })
    const states = [31, 31, 0, 31, 31].flatMap((value, ms) => bench.at(ms, sample('heat', value)))
    expect(states).toEqual(['pending', 'firing', 'ended', 'pending', 'firing'])
  })

  // alertmanager#2398
  test.each([[[sample('heat', 0)]], [[]]])(
    'when a short relapse follows an end that is still to be told',
    (last) => {
      const bench = new Bench({ ...heat, for: 1, quiet: 0 })
      for (const [ms, value] of [31, 31, 0].entries()) bench.at(ms, sample('heat', value))
      const ended = new Map(bench.alerts)
      expect(bench.at(3, sample('heat', 31))).toEqual(['pending'])
      bench.takeOver()
      bench.at(4, ...last)
      expect(bench.alerts).toEqual(ended)
    },
  )

  test('behind a hundred series that are well', () => {
    expect(new Bench(heat).at(0, ...rooms(0, 20), sample('heat', 31, { room: 'last' }))).toEqual(['firing'])
  })

  test('behind a thousand alerts that have ended', () => {
    const bench = new Bench({ ...heat, quiet: 0 })
    for (let round = 0; round <= 10; round++) bench.at(round, ...rooms(round * 100, 31))
    expect(bench.states.filter((state) => state === 'firing')).toHaveLength(100)
    expect(bench.states).toHaveLength(1_000)
  })
})
