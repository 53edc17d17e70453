// The stream job that finds trending tags and abuse in the posts.
import { setTimeout as wait } from 'node:timers/promises'
import { crc32 } from 'node:zlib'
import {
  type Aggregate,
  aggregates,
  type Althing,
  type Flow,
  isAlthingError,
  type Topic,
  type WindowResult,
} from './althing.ts'
import type { Finding, Findings, Muted } from './findings.ts'
import { hashtagsIn } from './hashtags.ts'
import { limits } from './limits.ts'
import { postsOf } from './post-feed.ts'
import type { Post } from './records.ts'

const mutedMs = 300_000
/** Without newer results, tags trend for so long. */
const trendingMs = 60_000

type TagCount = WindowResult<number>

const topTags: Aggregate<TagCount, TagCount[], string[]> = {
  initial: () => [],
  add: (top, count) =>
    [...top, count].sort((a, b) => b.value - a.value || (a.key < b.key ? -1 : 1)).slice(0, limits.tagsShown),
  result: (top) => top.map(({ key }) => key).sort(),
}

/** Keeps the checksums of an agent's texts, until they are too many anyway. */
const abuse: Aggregate<Post, number[], Muted['reason'] | null> = {
  initial: () => [],
  add: (texts, { text }) => (texts.length > limits.postsPerWindowMax ? texts : [...texts, crc32(text)]),
  result(texts) {
    if (texts.length > limits.postsPerWindowMax) return 'posts too much'
    const timesOf = (text: number): number => texts.filter((other) => other === text).length
    return texts.some((text) => timesOf(text) > limits.samePostsPerWindowMax) ? 'repeats itself' : null
  },
}

function pipeline(flow: Flow, source: Topic<Post | undefined>, found: Topic<Finding>): void {
  const posts = flow
    .from(source, {
      time: (post, { timeMs }) => post?.atMs ?? timeMs,
      maxDelay: '1s',
      idle: '2s',
      unreadable: 'skip',
    })
    .filter((post) => post !== undefined)
  posts
    .flatMap(({ text }) => new Set(hashtagsIn(text).map(({ tag }) => tag)))
    .keyBy((tag) => tag)
    .window('tag-counts', { size: '2m', every: '5s' }, aggregates.count())
    .keyBy(() => 'all')
    .window('trending', { size: '5s' }, topTags)
    .map(({ value: tags, endMs }): Finding => ({ tags, untilMs: endMs + trendingMs }))
    .to(found)
  posts
    .keyBy(({ author }) => author)
    .window('abuse', { size: '30s', every: '10s' }, abuse)
    .flatMap(({ key: handle, value: reason, endMs }): Finding[] =>
      reason === null ? [] : [{ handle, reason, fromMs: endMs, untilMs: endMs + mutedMs }],
    )
    .to(found)
}

/** Takes part in the job, and passes on what any worker finds. Resolves after `signal`, or at once where the engine has no built-in log. */
export async function analysePosts(
  althing: Althing,
  findings: Findings,
  logError: (error: unknown) => void,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      await takePart(althing, findings, signal)
    } catch (error) {
      if (signal.aborted || isAlthingError(error, 'missing-guarantee')) return
      if (!isAlthingError(error) || !error.retryable) logError(error)
    }
    await wait(5_000, undefined, { signal }).catch(() => {})
  }
}

/** Until the job or the reading ends. */
async function takePart(althing: Althing, findings: Findings, stop: AbortSignal): Promise<void> {
  const turn = new AbortController()
  const signal = AbortSignal.any([stop, turn.signal])
  const found = althing.topics.topic<Finding>('agora.findings', { partitions: 1, retention: { time: '1h' } })
  const options = { partitions: 1, commitEvery: '1s', signal } as const
  const job = await althing.streams.run('agora', (flow) => pipeline(flow, postsOf(althing), found), options)
  const read = async (): Promise<void> => {
    for await (const { data } of found.read({ from: { time: Date.now() - mutedMs }, signal }))
      findings.take(data)
  }
  try {
    await Promise.race([job.done, read()])
  } finally {
    turn.abort()
    await job.close()
  }
}
