// The results that the job in `click-job.ts` must give, computed naively. It shares no code with the stream runtime.
import { InvariantViolation } from '../../../testing/invariants/violation.ts'

export interface Dated {
  readonly id: string
  readonly timeMs: number
}

export interface Click extends Dated {
  readonly user: string
  readonly page: string
}

export interface Price extends Dated {
  readonly page: string
  readonly isWithdrawn: boolean
}

/** The contents of the topics. The inputs are listed by partition. */
export interface JobHistory {
  readonly clicks: readonly (readonly Click[])[]
  readonly prices: readonly (readonly Price[])[]
  readonly results: readonly string[]
}

export const allBranches = ['windows', 'sessions', 'join', 'lookup', 'sorter'] as const
export type Branch = (typeof allBranches)[number]

export const spansMs = {
  delay: 400,
  tumbling: 500,
  sliding: 2_500,
  step: 1_000,
  gap: 300,
  join: 200,
  sorter: 250,
} as const

/** Events from this time on only move the watermarks. */
export const closingMs = 1e9

/** An event with the time from which it counts. */
type Arrived<Event> = Event & { readonly fromMs: number; readonly isLate: boolean }

/** Checks that the streamed results equal those of the batch computation, including how often each occurs. */
export function checkStreamResults(
  history: JobHistory,
  branches: readonly Branch[],
): InvariantViolation | undefined {
  const surplus = new Map<string, number>()
  for (const result of history.results) surplus.set(result, (surplus.get(result) ?? 0) + 1)
  for (const result of batchResults(history, branches)) surplus.set(result, (surplus.get(result) ?? 0) - 1)
  const problems = [...surplus]
    .filter(([, count]) => count !== 0)
    .map(([result, count]) => `'${result}' was streamed ${Math.abs(count)} too ${count > 0 ? 'many' : 'few'}`)
  if (problems.length === 0) return undefined
  const message = `${problems.length} results differ from the batch computation: ${problems[0]}`
  return new InvariantViolation('stream-results', message, problems.slice(1, 20).join('\n'))
}

function batchResults(history: JobHistory, branches: readonly Branch[]): string[] {
  const clicks = history.clicks.flatMap(arrived)
  const prices = history.prices.flatMap(arrived)
  const fresh = [...new Map(clicks.filter(({ isLate }) => !isLate).map((each) => [each.id, each])).values()]
  const results: Record<Branch, () => string[]> = {
    windows: () => windows(fresh),
    sessions: () => sessions(fresh),
    join: () => prices.flatMap((price) => pairs(fresh, price)),
    lookup: () => fresh.map((click) => `priced ${click.id} ${priceAt(prices, click)}`),
    sorter: () => sorted(clicks),
  }
  const late = clicks.filter(({ isLate }) => isLate).map(({ id }) => `late ${id}`)
  return [...late, ...branches.flatMap((branch) => results[branch]())]
}

function arrived<Event extends Dated>(partition: readonly Event[]): Arrived<Event>[] {
  let newestMs = 0
  const all = partition.map((event) => {
    newestMs = Math.max(newestMs, event.timeMs)
    const fromMs = Math.max(event.timeMs, newestMs - spansMs.delay)
    return { ...event, fromMs, isLate: fromMs > event.timeMs }
  })
  return all.filter(({ timeMs }) => timeMs < closingMs)
}

function windows(clicks: readonly Click[]): string[] {
  const { tumbling, sliding, step } = spansMs
  const counts = new Map<string, number>()
  const count = (window: string): unknown => counts.set(window, (counts.get(window) ?? 0) + 1)
  for (const { user, timeMs } of clicks) {
    const startMs = Math.floor(timeMs / tumbling) * tumbling
    count(`count ${user} ${startMs} ${startMs + tumbling}`)
    // A result has the last millisecond of its window as its time.
    const lastMs = startMs + tumbling - 1
    for (let fromMs = -Math.ceil(sliding / step) * step; fromMs <= lastMs; fromMs += step)
      if (lastMs < fromMs + sliding) count(`trend ${user[0]} ${fromMs} ${fromMs + sliding}`)
  }
  return [...counts].map((each) => each.join(' '))
}

function sessions(clicks: readonly Click[]): string[] {
  const visits: { user: string; startMs: number; endMs: number; count: number }[] = []
  for (const { user, timeMs } of clicks.toSorted((a, b) => a.timeMs - b.timeMs)) {
    const open = visits.find((visit) => visit.user === user && timeMs < visit.endMs)
    if (open === undefined) visits.push({ user, startMs: timeMs, endMs: timeMs + spansMs.gap, count: 1 })
    else Object.assign(open, { endMs: timeMs + spansMs.gap, count: open.count + 1 })
  }
  return visits.map(({ user, startMs, endMs, count }) => `visit ${user} ${startMs} ${endMs} ${count}`)
}

function pairs(clicks: readonly Click[], price: Arrived<Price>): string[] {
  if (price.timeMs + spansMs.join < price.fromMs) return [`unjoined ${price.id}`]
  return clicks
    .filter(({ page, timeMs }) => page === price.page && Math.abs(timeMs - price.timeMs) <= spansMs.join)
    .map(({ id }) => `near ${id} ${price.id}`)
}

/** The newest change that has arrived by the click's time counts. Among equals, the later in its partition wins. */
function priceAt(prices: readonly Arrived<Price>[], click: Click): string | undefined {
  const earlier = prices.filter(({ page, fromMs }) => page === click.page && fromMs <= click.timeMs)
  const last = earlier.sort((a, b) => a.timeMs - b.timeMs).at(-1)
  return last?.isWithdrawn === false ? last.id : undefined
}

function sorted(clicks: readonly Arrived<Click>[]): string[] {
  const periods = new Map<string, string[]>()
  for (const { id, user, timeMs, isLate } of clicks) {
    const period = `sorted ${user} ${(Math.floor(timeMs / spansMs.sorter) + 1) * spansMs.sorter - 1}`
    if (!isLate && !user.startsWith('guest')) periods.set(period, [...(periods.get(period) ?? []), id])
  }
  return [
    ...clicks.filter(({ isLate }) => isLate).map(({ id }) => `unsorted ${id}`),
    ...[...periods].map(([period, ids]) => `${period} ${ids.sort().join()}`),
  ]
}
