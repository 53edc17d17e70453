import type { Post } from '../agents/records.ts'
import { Background } from '../background.ts'
import type { Findings } from '../services/findings.ts'
import { type AgentEvent, type EventLog, type EventReader, isPost } from './event-log.ts'
import { FanOut } from './fan-out.ts'
import { PostIndex } from './post-index.ts'
import { PublicTimeline } from './public-timeline.ts'

export interface RelayOptions {
  readonly log: EventLog
  readonly findings: Findings
  readonly logError: (error: unknown) => void
}

/** The newest posts with all of the words, or with the tag, or of everybody. */
export interface Query {
  readonly words?: readonly string[]
  readonly tag?: string | undefined
  readonly limit: number
}

export interface Activity {
  readonly tags: readonly (readonly [tag: string, posts: number])[]
  readonly postsPerSecond: number
}

/** For all relays together. */
const maxIndexed = 10_000
const maxRecent = 5_000
const rateMs = 5_000

/** One partition of the events, in memory. It serves the workers' subscriptions, and answers queries for its share of the posts. */
export class Relay implements EventReader {
  readonly fanOut = new FanOut()
  /** Resolves once the partition's recent events have been read. */
  readonly ready: Promise<Relay>
  caughtUp!: () => void
  readonly #findings: Findings
  readonly #index: PostIndex
  readonly #timeline = new PublicTimeline()
  /** By id, oldest first. */
  #recent = new Map<string, Post>()
  readonly #stop = new AbortController()

  constructor(partition: number, { log, findings, logError }: RelayOptions) {
    this.#findings = findings
    this.#index = new PostIndex(Math.max(2_500, maxIndexed / log.partitions))
    this.ready = new Promise((resolve) => {
      this.caughtUp = () => resolve(this)
    })
    new Background({ signal: this.#stop.signal, logError }).repeat((signal) =>
      log.read(partition, this, signal),
    )
  }

  get next(): number | undefined {
    return this.fanOut.next
  }

  begin(position: number): void {
    this.fanOut.begin(position)
  }

  take(event: AgentEvent, position: number): void {
    if (isPost(event)) {
      if (this.#recent.has(event.id)) return
      if (this.#recent.size >= maxRecent) this.#recent = new Map([...this.#recent].slice(maxRecent / 2))
      this.#recent.set(event.id, event)
      this.#index.add(event)
      if (!this.#findings.isMuted(event)) this.#timeline.add(event)
    }
    this.fanOut.take(event, position)
  }

  find({ words, tag, limit }: Query): Post[] {
    const isShown = (post: Post): boolean => this.#findings.isShown(post)
    if (words !== undefined) return this.#index.find(words, limit, isShown)
    const found: Post[] = []
    for (const post of this.#timeline.newest(tag)) if (found.length < limit && isShown(post)) found.push(post)
    return found
  }

  activity(): Activity {
    const count = this.#since(rateMs).length
    const [oldest] = this.#recent.values()
    const spanMs = count >= maxRecent / 2 ? Math.min(rateMs, Date.now() - (oldest as Post).atMs) : rateMs
    return { tags: this.#timeline.tagCounts(50), postsPerSecond: (1_000 * count) / Math.max(1, spanMs) }
  }

  /** Those who posted in the last ten minutes, the latest first. */
  authors(limit: number): string[] {
    const authors = this.#since(600_000).map(({ author }) => author)
    return [...new Set(authors.reverse())].slice(0, limit)
  }

  close(): void {
    this.#stop.abort()
    this.fanOut.close()
    this.caughtUp()
  }

  #since(agoMs: number): Post[] {
    const sinceMs = Date.now() - agoMs
    return [...this.#recent.values()].filter(({ atMs }) => atMs >= sinceMs)
  }
}
