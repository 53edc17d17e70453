// The stream job that finds trending tags and abuse in the posts.
import { crc32 } from 'node:zlib'
import type { Aggregate, Althing, Flow, Processor, Topic, WindowResult } from '../../althing.ts'
import type { Finding, Muted } from './findings.ts'
import { hashtagsIn } from '../relays/hashtags.ts'
import { limits } from '../limits.ts'
import { type AgentEvent, type EventLog, isPost } from '../relays/event-log.ts'
import { mostCounted } from '../relays/public-timeline.ts'

const abuseWindowMs = 30_000
const mutedMs = 300_000
/** Without newer results, tags trend for so long. */
const trendingMs = 60_000
/** Of the tags of five seconds, so many are counted, and so many go on to the sliding window. */
const tagsCountedMax = 5_000
const tagsPassedOn = 50

type TagCounts = Map<string, number>

/** Each partition counts its posts in short windows, and sends on the counts. Only a window's best go into the 24 sliding ones. */
const countTags: Aggregate<readonly string[], TagCounts, [string, number][]> = {
  initial: () => new Map(),
  add(counts, tags) {
    for (const tag of tags)
      if (counts.size < tagsCountedMax || counts.has(tag)) counts.set(tag, (counts.get(tag) ?? 0) + 1)
    return counts
  },
  merge(counts, others) {
    for (const [tag, count] of others)
      if (counts.size < tagsCountedMax || counts.has(tag)) counts.set(tag, (counts.get(tag) ?? 0) + count)
    return counts
  },
  combine: true,
  result: (counts) => mostCounted(counts, tagsPassedOn),
}

const topTags: Aggregate<WindowResult<[string, number][]>, TagCounts, string[]> = {
  initial: () => new Map(),
  add(counts, { value }) {
    for (const [tag, count] of value) counts.set(tag, (counts.get(tag) ?? 0) + count)
    return counts
  },
  result: (counts) =>
    mostCounted(counts, limits.tagsShown)
      .map(([tag]) => tag)
      .sort(),
}

/** Keeps the times and checksums of an agent's posts of the last 30 s, and begins anew once it is muted. */
const abuse: Processor<number, (readonly [atMs: number, checksum: number])[], Muted> = {
  ttl: abuseWindowMs,
  onEvent(checksum, context) {
    const { key: handle, timeMs, state = [] } = context
    const recent = state.filter(([atMs]) => Math.abs(timeMs - atMs) < abuseWindowMs)
    recent.push([timeMs, checksum])
    const isFlood = recent.length > limits.postsPerWindowMax
    const isRepeat = recent.filter(([, other]) => other === checksum).length > limits.samePostsPerWindowMax
    context.state = isFlood || isRepeat ? undefined : recent
    if (context.state !== undefined) return
    const reason = isFlood ? 'posts too much' : 'repeats itself'
    context.emit({ handle, reason, fromMs: timeMs, untilMs: timeMs + mutedMs })
  },
}

function pipeline(flow: Flow, source: Topic<AgentEvent>, found: Topic<Finding>): void {
  const posts = flow
    .from(source, {
      time: (event, { timeMs }) => (isPost(event) ? event.atMs : timeMs),
      maxDelay: '2s',
      idle: '2s',
      unreadable: 'skip',
    })
    .filter(isPost)
  posts
    .map(({ text }) => [...new Set(hashtagsIn(text).map(({ tag }) => tag))])
    .filter((tags) => tags.length > 0)
    .keyBy(() => 'all')
    .window('tag-counts', { size: '5s' }, countTags)
    .keyBy()
    .window('trending', { size: '2m', every: '5s' }, topTags)
    .map(({ value: tags, endMs }): Finding => ({ tags, untilMs: endMs + trendingMs }))
    .to(found)
  posts
    .map(({ text }) => crc32(text))
    .keyBy()
    .process('abuse', abuse)
    .to(found)
}

export function findingsOf({ topics }: Althing): Topic<Finding> {
  return topics.open('agora.findings', { partitions: 1, retention: { time: '1h' } })
}

/** Takes part in the job, until `signal` or a failure. On Kafka and NATS, a crash may count four seconds' posts twice. */
export async function analysePosts(althing: Althing, log: EventLog, signal: AbortSignal): Promise<void> {
  const build = (flow: Flow): void => pipeline(flow, log.topic, findingsOf(althing))
  const options = { partitions: 1, commitEvery: '4s', memory: '8MiB', delivery: 'at-least-once' } as const
  // Older stores have jobs under these names, which nothing runs. A failed removal is repeated at the next start.
  for (const { name } of await althing.streams.list({ signal }))
    if (name === 'agora' || name === 'agora-posts')
      await althing.streams.remove(name, { signal }).catch(() => {})
  const job = await althing.streams.run('agora-events', build, { ...options, signal })
  try {
    await job.done
  } finally {
    await job.close()
  }
}
