// Workers of 0.1 and 0.2 copied all posts from the store to one topic. A new application needs nothing here.
import type { Althing } from '../../althing.ts'
import type { Agora } from '../agents/agora.ts'
import { deliveriesOf } from '../agents/notifications.ts'
import type { Post } from '../agents/records.ts'
import type { Background } from '../background.ts'
import type { EventLog } from '../relays/event-log.ts'

const oldTopic = 'agora.posts'
const history = 1_000

interface Parts {
  readonly althing: Althing
  readonly agora: Agora
  readonly log: EventLog
  readonly background: Background
}

/** Finishes the work that is left in that topic, if the store has it. */
export function drainPostsTopic(parts: Parts): void {
  const { althing, background } = parts
  let mayHaveTopic = true
  background.repeat(async (signal) => {
    if (!mayHaveTopic) return
    mayHaveTopic = (await althing.topics.list({ signal })).some(({ name }) => name === oldTopic)
    if (mayHaveTopic) await copyPosts(parts, signal)
  }, 5_000)
}

/** The last posts stay searchable, and their notifications arrive. Both ignore repeats. */
async function copyPosts({ althing, agora, log }: Parts, signal: AbortSignal): Promise<void> {
  const topic = althing.topics.open<Post | undefined>(oldTopic, { create: false })
  const { start = 0, end = 0 } = (await topic.describe({ signal })).partitions[0] ?? {}
  let time = 0
  const from = { offsets: { 0: Math.max(start, end - history) } }
  for await (const { timeMs } of topic.read({ from, until: 'end', unreadable: 'skip', signal }))
    time ||= timeMs
  const consumer = topic.consume('agora.upgrade', { from: { time }, unreadable: 'skip', signal })
  for await (const { messages } of consumer.batches()) {
    const posts = messages.flatMap(({ data }) => data ?? [])
    if (posts.length > 0) await log.topic.publishMany(posts.map((data) => ({ data, key: data.author })))
    await Promise.all(posts.flatMap(deliveriesOf).map(([to, news]) => agora.mailbox(to, 'notify', [news])))
  }
}
