import type { Althing } from 'althing'
import type { Aggregate, Flow, JobOptions, StreamJob, WindowResult } from 'althing/streams'

type Timed = readonly [name: string, timeMs: number]

const count: Aggregate<unknown, number> = { initial: () => 0, add: (n) => n + 1, merge: (a, b) => a + b }
const windowText = ({ startMs, endMs, value }: WindowResult<number>): string => `${startMs}-${endMs} ${value}`

export async function publishTimed(
  { topics }: Althing,
  topic: string,
  events: readonly Timed[],
): Promise<void> {
  await topics.open<Timed>(topic).publishMany(events.map((data) => ({ data, key: 'größe' })))
}

/** The job of the stored folders, with each kind of operator. While `isStuck`, it fails at the click `unread`, which so stays between two stages. */
export function runOperators(
  althing: Althing,
  name: string,
  options: JobOptions = {},
  isStuck = false,
): Promise<StreamJob> {
  const { streams, topics } = althing
  const results = topics.open<string>(name)
  const pipeline = (flow: Flow): void => {
    const from = (topic: string) =>
      flow
        .from(topics.open<Timed>(topic), { time: ([, timeMs]) => timeMs, maxDelay: 0 })
        .keyBy((_, { key }) => key ?? '')
    const [clicks, prices] = [from('clicks'), from('prices')]
    const named = (operator: string) => (text: unknown) => `${operator} ${String(text)}`
    const sliding = clicks.window('sliding', { size: 100, every: 10 }, count)
    sliding
      .filter(({ startMs }) => startMs === 100)
      .map(windowText)
      .map(named('sliding'))
      .to(results)
    clicks.window('session', { gap: 50 }, count).map(windowText).map(named('session')).to(results)
    clicks
      .distinct('distinct', { within: 50 })
      .map(([click]) => `distinct ${click}`)
      .to(results)
    clicks.join('join', prices, { within: 15 }, ([click], [price]) => `join ${click} ${price}`).to(results)
    clicks.lookup('lookup', prices, ([click], price) => `lookup ${click} ${price?.[0]}`).to(results)
    clicks
      .process<string, string>('timer', {
        onEvent([click], context) {
          if (isStuck && click === 'unread') throw new Error('stuck')
          context.state = `${context.state ?? ''} ${click}`
          if (click === 'first') context.setTimer(500)
        },
        onTimer: (context) => context.emit(`timer${context.state}`),
      })
      .to(results)
  }
  return streams.run(name, pipeline, { partitions: 1, commitEvery: '10ms', ...options })
}
