import type { Log } from '../../core/contracts/log.ts'
import { type App, simulate, type TestBed } from '../../core/block/test-bed.test-support.ts'
import { TopicService } from './topic-service.ts'
import type { Topic } from './topic.ts'
import type { TopicReadOptions } from './topic-types.ts'

export const never = new Promise<never>(() => {})

export function withTopics(
  body: (topics: TopicService, app: App, bed: TestBed) => Promise<void>,
): Promise<void> {
  return simulate((app, bed) => body(new TopicService(app), app, bed))
}

/** A service on the store's log, with some of its members replaced. */
export function serviceWith(app: App, overrides: (log: Log) => Partial<Log>): TopicService {
  const openLog = async (): Promise<Log> => {
    const log = (await app.store.openLog?.()) as Log
    const own = overrides(log)
    return new Proxy(log, {
      get(target, name) {
        if (Object.hasOwn(own, name)) return Reflect.get(own, name)
        const value: unknown = Reflect.get(target, name)
        return typeof value === 'function' ? value.bind(target) : value
      },
    })
  }
  return new TopicService({ ...app, openLog })
}

/** The same app, which notes its warnings. */
export function warned(app: App): [App, string[]] {
  const warnings: string[] = []
  const log = (level: string, message: string): void => void (level === 'warn' && warnings.push(message))
  return [{ ...app, world: { ...app.world, logger: { log } } }, warnings]
}

export function numbers(from: number, to: number): number[] {
  return Array.from({ length: to - from }, (_, i) => from + i)
}

/** Number `n` goes to partition `n % partitions`. */
export async function fill(topic: Topic<number>, from: number, to: number, partitions = 1): Promise<void> {
  await topic.publishMany(numbers(from, to).map((data) => ({ data, partition: data % partitions })))
}

export async function dataOf<Data>(topic: Topic<Data>, options: TopicReadOptions = {}): Promise<Data[]> {
  return await take(topic.read({ until: 'end', ...options }), Infinity)
}

/** Leaves the loop with `break`. */
export async function take<Data>(
  messages: AsyncIterable<{ readonly data: Data }>,
  count: number,
): Promise<Data[]> {
  const taken: Data[] = []
  for await (const { data } of messages) if (taken.push(data) === count) break
  return taken
}

/** Runs the loop in the background; the list grows. */
export function collect<Message>(
  messages: AsyncIterable<Message>,
  handle: (message: Message) => unknown = () => {},
): Message[] {
  const seen: Message[] = []
  void (async () => {
    for await (const message of messages) {
      seen.push(message)
      await handle(message)
    }
  })()
  return seen
}

export function sorted(messages: readonly { readonly data: number }[]): number[] {
  return messages.map(({ data }) => data).sort((a, b) => a - b)
}
