import { reportFailure } from '../../core/contracts/background-failure.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { endingWith } from '../../core/base/ending-with.ts'
import { recordIn } from '../../core/block/key-operations.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { asAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Log, TopicSettings } from '../../core/contracts/log.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { allPartitions } from './positions.ts'
import { groupsPrefix, type OffsetRecord, topicPrefix } from './topic-keys.ts'
import { readSeals } from '../../core/contracts/seals.ts'

/**
 * Refuses to begin a topic in a separate log while the store needs messages that only its own log has. An application may
 * leave other messages behind. `find` looks the topic up in the separate log.
 */
export async function assertNothingUnmoved(
  { store, log, world }: { readonly store: Store; readonly log: Log; readonly world?: World },
  topic: string,
  find: () => Promise<TopicSettings | undefined>,
  call: CallOptions,
): Promise<void> {
  const found = await find()
  const look = async (): Promise<string | undefined> => {
    if (store.openLog === undefined || (await wasWritten(log, found, call))) return undefined
    const own = await store.openLog()
    return await endingWith(neededMessages(store, own, topic, call), () => own.close())
  }
  const needed = await look().catch((error: unknown) => {
    const { code, retryable } = asAlthingError(error)
    const isOutage = retryable || code === 'timeout'
    if (code === 'aborted' || isOutage) throw error
    // A process that can never use the store's own log has never needed to.
    if (world)
      reportFailure(world, "could not check whether the option log hides the store's own topics", error)
    return undefined
  })
  // The option may name the store's own server, where another process has just begun the topic.
  if (needed === undefined || (await wasWritten(log, await find(), call))) return
  throw refusal(
    'conflict',
    `the option log hides ${needed} of the topic '${topic}' in the store's own log. Run \`althing migrate\` before you deploy the option, or remove the old topic`,
    { topic },
  )
}

export async function wasWritten(
  log: Log,
  topic: TopicSettings | undefined,
  call: CallOptions,
): Promise<boolean> {
  if (topic === undefined) return false
  for (const partition of allPartitions(topic))
    if ((await log.state({ topic: topic.name, partition }, call)).highWatermark > 0) return true
  return false
}

export async function hasEvents(store: Store, topic: string): Promise<boolean> {
  const heads = prefixRange(`${topicPrefix(topic)}events/heads/`)
  return (await store.range({ ...heads, limit: 1, skipCount: true })).kvs.length > 0
}

async function neededMessages(
  store: Store,
  own: Log,
  topic: string,
  call: CallOptions,
): Promise<string | undefined> {
  const old = (await own.topics(call)).find(({ name }) => name === topic)
  if (!(await wasWritten(own, old, call)) || (await readSeals(store, call)).log !== undefined)
    return undefined
  if (await hasEvents(store, topic)) return 'the events'
  for (const kv of (await readWholeRange(store, prefixRange(groupsPrefix(topic)), call)).kvs) {
    const partition = /\/offsets\/(\d+)$/.exec(kv.key)?.[1]
    if (partition === undefined) continue
    const of = { topic, partition: Number(partition) }
    const { start, highWatermark } = await own.state(of, call)
    if (Math.max(start, recordIn<OffsetRecord>(kv).offset) < highWatermark) return "a group's unread messages"
  }
  return undefined
}
