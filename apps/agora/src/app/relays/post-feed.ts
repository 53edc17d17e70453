import { setTimeout as wait } from 'node:timers/promises'
import { type Althing, isAlthingError, type Topic } from '../../althing.ts'
import { decodeRecord, keys, type Post } from '../agents/records.ts'
import { warningOf } from '../warning.ts'

export const postsTopic = 'agora.posts'

/** So many posts are read again at the start. */
const history = 1_000
/** One partition, so posts are in the order of their revisions. */
const settings = { partitions: 1, retention: { time: '1d' } } as const

/** A message without data tells of a key that was deleted. */
export function postsOf({ topics }: Althing): Topic<Post | undefined> {
  return topics.topic(postsTopic, settings)
}

/**
 * Follows all posts, whichever worker took them, and hands each on once: first the recent ones, then each new one. One worker at a time publishes the
 * posts to a topic, and all read it. Where the engine keeps no topics, each watches the store.
 */
export class PostFeed {
  readonly #althing: Althing
  readonly #onPost: (post: Post, isNew: boolean) => void
  readonly #stop = new AbortController()
  /** The first revision that was not there yet when the feed began. */
  #began = 0
  /** Of the last post that was handed on. */
  #revision = 0
  /** The posts of that revision: one transaction stores many. */
  readonly #ids = new Set<string>()
  /** Where the reading of the topic goes on after a failure. */
  #offset: number | undefined

  constructor(althing: Althing, onPost: (post: Post, isNew: boolean) => void) {
    this.#althing = althing
    this.#onPost = onPost
  }

  /** Every post after this revision is still to be handed on as new. Unknown until the feed has begun. */
  get revision(): number | undefined {
    return this.#began === 0 ? undefined : Math.max(this.#began - 1, this.#revision)
  }

  /** Resolves after {@link close}. */
  async run(): Promise<void> {
    const { signal } = this.#stop
    const warn = warningOf(this.#althing, 'new posts cannot be read for now')
    let hasTopics = true
    while (!signal.aborted) {
      try {
        this.#began ||= (await this.#althing.raw.range({ key: keys.newest }, { signal })).revision + 1
        await (hasTopics ? this.#readTopic(signal) : this.#watchStore(signal))
      } catch (error) {
        if (hasTopics && isAlthingError(error, 'missing-guarantee')) hasTopics = false
        else if (!signal.aborted) {
          warn(error)
          await wait(1_000, undefined, { signal }).catch(() => {})
        }
      }
    }
  }

  close(): void {
    this.#stop.abort()
  }

  async #readTopic(signal: AbortSignal): Promise<void> {
    const { topics } = this.#althing
    const posts = postsOf(this.#althing)
    const { start = 0, end = 0 } = (await posts.describe({ signal })).partitions[0] ?? {}
    const from = { offsets: { 0: Math.max(start, Math.min(end, this.#offset ?? end - history)) } }
    const source = { prefix: keys.newest, fromRevision: Math.max(1, this.#began - history) }
    const feed = topics.feed(postsTopic, { ...settings, ...source, ttl: '5s', linger: '250ms', signal })
    try {
      for await (const { data, headers, offset } of posts.read({ from, signal })) {
        this.#offset = offset + 1
        if (data !== undefined) this.#take(data, Number(headers['revision']))
      }
    } finally {
      await feed.close()
    }
  }

  async #watchStore(signal: AbortSignal): Promise<void> {
    const fromRevision = Math.max(this.#revision + 1, this.#began - history)
    const range = { key: keys.newest, end: '/agora/newest0' }
    for await (const batch of this.#althing.raw.watch({ ...range, fromRevision, signal })) {
      const events = batch.kind === 'events' ? batch.events : []
      const kvs =
        batch.kind === 'resync' ? batch.kvs : events.flatMap((each) => ('kv' in each ? each.kv : []))
      for (const kv of kvs.toSorted((a, b) => a.modRevision - b.modRevision))
        this.#take(decodeRecord<Post>(kv) as Post, kv.modRevision)
    }
  }

  #take(post: Post, revision: number): void {
    if (revision > this.#revision) this.#ids.clear()
    else if (revision < this.#revision || this.#ids.has(post.id)) return
    this.#ids.add(post.id)
    this.#revision = revision
    this.#onPost(post, revision >= this.#began)
  }
}
