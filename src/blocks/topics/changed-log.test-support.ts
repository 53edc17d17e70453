import type { Log } from '../../core/contracts/log.ts'
import type { App } from '../../core/block/test-bed.test-support.ts'
import { TopicService, type TopicServiceOptions } from './topic-service.ts'

export function topicsOf(options: TopicServiceOptions): TopicService {
  return new TopicService(options)
}

/** Opens the store's log, with some of its members replaced. */
export function changedLog({ store }: App, change: (log: Log) => Partial<Log>): () => Promise<Log> {
  return async () => {
    const log = (await store.openLog?.()) as Log
    const changed = change(log)
    return new Proxy(log, {
      get(_, name) {
        const value: unknown = Reflect.get(name in changed ? changed : log, name)
        return typeof value === 'function' ? value.bind(log) : value
      },
    })
  }
}

export async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const list: Item[] = []
  for await (const item of items) list.push(item)
  return list
}
