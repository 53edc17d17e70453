// The simulation's stream job, with every kind of operator, and random events for it. See `stream-results.ts`.
import type { Random } from '../../../core/contracts/world.ts'
import type { Topic } from '../../topics/topic.ts'
import type { TopicService } from '../../topics/topic-service.ts'
import { aggregates } from '../aggregates.ts'
import type { Flow } from '../stream.ts'
import type { Processor, WindowResult } from '../stream-types.ts'
import {
  type Branch,
  type Click,
  closingMs,
  type Dated,
  type JobHistory,
  type Price,
  spansMs,
} from './stream-results.ts'

export interface ClickTopics {
  readonly clicks: Topic<Click>
  readonly prices: Topic<Price>
  readonly results: Topic<string>
}

export interface ClickJobShape {
  readonly branches: readonly Branch[]
  /** If true, the stages that can read a topic directly do so. */
  readonly readsDirectly: boolean
}

const partitions = 2
const users = ['ann', 'bob', 'eve', 'joe', 'zoë']
const pages = ['home', 'cart', 'help']

export function clickTopics(service: TopicService): ClickTopics {
  return {
    clicks: service.open<Click>('clicks', { partitions }),
    prices: service.open<Price>('prices', { partitions }),
    results: service.open<string>('results', { partitions: 1 }),
  }
}

/** Emits each period's clicks, sorted by id. Guests' clicks stay for good, so that old state outweighs new. */
const sorter: Processor<Click, readonly Click[], string> = {
  onEvent(click, context) {
    if (context.isLate) return context.emit(`unsorted ${click.id}`)
    context.state = [...(context.state ?? []), click]
    if (!click.user.startsWith('guest'))
      context.setTimer(click.timeMs - (click.timeMs % spansMs.sorter) + spansMs.sorter - 1)
  },
  onTimer(context) {
    const { state = [], key, timeMs } = context
    const ids = state.filter((click) => click.timeMs <= timeMs).map(({ id }) => id)
    const rest = state.filter((click) => click.timeMs > timeMs)
    context.state = rest.length === 0 ? undefined : rest
    context.emit(`sorted ${key} ${timeMs} ${ids.sort().join()}`)
  },
}

export function clickJob(topics: ClickTopics, { branches, readsDirectly }: ClickJobShape) {
  const { results } = topics
  const timed = { time: ({ timeMs }: Dated) => timeMs, maxDelay: spansMs.delay }
  const isReal = ({ timeMs }: Dated): boolean => timeMs < closingMs
  const ownKey = readsDirectly ? undefined : (_: unknown, { key }: { key: string | undefined }) => key ?? ''
  const formatAs =
    (name: string) =>
    ({ key, startMs, endMs, value }: WindowResult<number>) =>
      `${name} ${key} ${startMs} ${endMs} ${value}`
  return (flow: Flow): void => {
    const clicks = flow.from(topics.clicks, timed).filter(isReal)
    const prices = flow.from(topics.prices, timed).filter(isReal)
    const fresh = clicks.keyBy(({ id }) => id).distinct('fresh', { within: 1 })
    fresh.late.map(({ id }) => `late ${id}`).to(results)
    const byUser = fresh.keyBy(({ user }) => user)
    const byPage = fresh.keyBy(({ page }) => page)
    if (branches.includes('windows')) {
      const counts = byUser.window('counts', { size: spansMs.tumbling }, aggregates.count())
      counts.map(formatAs('count')).to(results)
      const sum = aggregates.sum(({ value }: WindowResult<number>) => value)
      const sliding = { size: spansMs.sliding, every: spansMs.step }
      const byInitial = counts.keyBy(({ key }) => key.charAt(0))
      byInitial.window('trend', sliding, sum).map(formatAs('trend')).to(results)
    }
    if (branches.includes('sessions'))
      byUser.window('visits', { gap: spansMs.gap }, aggregates.count()).map(formatAs('visit')).to(results)
    if (branches.includes('join')) {
      const within = { within: spansMs.join }
      const pairs = byPage.join('near', prices.keyBy(ownKey), within, (a, b) => `near ${a.id} ${b.id}`)
      pairs.to(results)
      pairs.late.map(({ id }) => `unjoined ${id}`).to(results)
    }
    if (branches.includes('lookup')) {
      const table = prices.map(({ id, isWithdrawn }) => (isWithdrawn ? undefined : id)).keyBy(ownKey)
      byPage.lookup('priced', table, ({ id }, price) => `priced ${id} ${price}`).to(results)
    }
    if (branches.includes('sorter')) clicks.keyBy(ownKey).process('sorter', sorter).to(results)
  }
}

// Publishes some clicks and a price change: out of order, and some of them late or twice. Times are multiples of 10
// ms, so that they often meet the edges of windows.
export async function publishClicks(
  topics: ClickTopics,
  random: Pick<Random, 'integer'>,
  name: string,
  nowMs: number,
): Promise<void> {
  const pick = <T>(items: readonly T[]): T => items[random.integer(0, items.length - 1)] as T
  const dated = (id: string): Dated => {
    const agoMs = random.integer(0, pick([0, 1, 1, 1, 4]) * spansMs.delay)
    return { id, timeMs: 10 * Math.floor(Math.max(0, nowMs - agoMs) / 10) }
  }
  const clicks = Array.from({ length: random.integer(1, 8) }, (_, i): Click => {
    const id = `${name}.${i}`
    return { ...dated(id), user: pick([...users, `guest-${id}`, `guest-${id}`]), page: pick(pages) }
  })
  const price = { ...dated(name), page: pick(pages), isWithdrawn: random.integer(0, 3) === 0 }
  await topics.clicks.publishMany([...clicks, pick(clicks)].map((data) => ({ data, key: data.user })))
  await topics.prices.publish(price, { key: price.page })
}

/** Pushes every watermark past all windows. */
export async function publishClosing({ clicks, prices }: ClickTopics): Promise<void> {
  const closing = { id: '', timeMs: closingMs + spansMs.delay, user: '', page: '', isWithdrawn: false }
  for (let partition = 0; partition < partitions; partition++)
    await Promise.all([clicks.publish(closing, { partition }), prices.publish(closing, { partition })])
}

export async function readHistory({ clicks, prices, results }: ClickTopics): Promise<JobHistory> {
  const byPartition = async <Data>(topic: Topic<Data>): Promise<Data[][]> => {
    const found = Array.from({ length: partitions }, (): Data[] => [])
    for await (const { data, partition } of topic.read({ until: 'end' })) found[partition]?.push(data)
    return found
  }
  return {
    clicks: await byPartition(clicks),
    prices: await byPartition(prices),
    results: (await byPartition(results)).flat(),
  }
}
