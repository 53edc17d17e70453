import type { Findings, Muted } from '../services/findings.ts'
import { type Hashtag, hashtagsIn } from '../relays/hashtags.ts'
import { limits } from '../limits.ts'
import type { Online } from '../online.ts'
import type { PublicTimeline } from '../relays/public-timeline.ts'
import type { Post } from '../agents/records.ts'

/** A post as the page gets it. */
export interface ShownPost {
  readonly id: string
  readonly author: string
  readonly text: string
  readonly atMs: number
  readonly replyTo?: string | undefined
  readonly picture?: string | undefined
  readonly hashtags: readonly Hashtag[]
}

/** What the page is told: everything when it connects, then a sample of what is new. The newest post comes first. */
export interface PageMessage {
  readonly type: 'page'
  readonly worker: string
  readonly posts: readonly ShownPost[]
  /** Ids of the posts that moderation has just hidden. */
  readonly hidden?: readonly string[]
  readonly popularTags?: readonly string[]
  readonly muted?: readonly Muted[]
  readonly online?: Online
  /** Of all workers, over the last seconds. */
  readonly postsPerSecond?: number
  /** The address of the wall. */
  readonly wall?: string | undefined
}

/** A page's open socket. */
export interface Reader {
  sendText(text: string): void
}

export interface ReadersOptions {
  readonly workerId: string
  readonly timeline: PublicTimeline
  readonly findings: Findings
  readonly online: () => Online
  readonly wall?: string | undefined
}

/** New posts are sent together, so that a page has little to do however many agents post. */
const beatMs = 500
/** Tags and who is online are sent every so many beats, also when nobody posts: a page that hears nothing looks for another worker. */
const beatsPerSummary = 10
const summaryMs = beatMs * beatsPerSummary
/** So many new posts are sent without waiting for the beat. */
const freshMax = 1_000
/** Nobody can read more than a few posts a second, so a beat sends no more than this. */
export const sampleMax = 10
const mutedShown = 10

/** The pages that are open here: each sees all posts, or those with one tag. */
export class Readers {
  readonly #options: ReadersOptions
  readonly #tags = new Map<Reader, string | undefined>()
  readonly #beating: NodeJS.Timeout
  #fresh: Post[] = []
  #hidden: string[] = []
  #beats = 0
  #counted = { posts: 0, sinceMs: Date.now() }
  #postsPerSecond = 0

  constructor(options: ReadersOptions) {
    this.#options = options
    this.#beating = setInterval(() => this.beat(), beatMs)
    this.#beating.unref()
    options.findings.onHide((id) => {
      if (this.#hidden.length < limits.timelineMax) this.#hidden.push(id)
    })
  }

  get size(): number {
    return this.#tags.size
  }

  add(reader: Reader, tag: string | undefined): void {
    this.#tags.set(reader, tag)
    reader.sendText(this.#message(this.#options.timeline.newest(tag), [], true))
  }

  remove(reader: Reader): void {
    this.#tags.delete(reader)
  }

  /** The posts of a muted agent are left out. */
  publish(post: Post): void {
    // A worker that starts reads older posts too.
    if (post.atMs >= this.#counted.sinceMs - summaryMs) this.#counted.posts += 1
    if (this.#options.findings.isMuted(post)) return
    this.#options.timeline.add(post)
    if (this.#tags.size === 0) return
    this.#fresh.push(post)
    if (this.#fresh.length >= freshMax) this.beat()
  }

  /** Sends what is new. Pages that show the same get the same text, which is made once. */
  beat(): void {
    const [fresh, hidden] = [this.#fresh.reverse(), this.#hidden]
    this.#fresh = []
    this.#hidden = []
    this.#beats += 1
    const withSummary = this.#beats % beatsPerSummary === 0
    if (withSummary) this.#countRate()
    let tagged: Map<string, Post[]> | undefined
    const postsWith = (tag?: string) =>
      tag === undefined ? fresh : ((tagged ??= byTag(fresh)).get(tag) ?? [])
    const texts = new Map<string | undefined, string | undefined>()
    for (const [reader, tag] of this.#tags) {
      if (!texts.has(tag)) texts.set(tag, this.#news(postsWith(tag), hidden, withSummary))
      const text = texts.get(tag)
      if (text !== undefined) reader.sendText(text)
    }
  }

  close(): void {
    clearInterval(this.#beating)
  }

  #countRate(): void {
    const nowMs = Date.now()
    this.#postsPerSecond = Math.round(
      (1_000 * this.#counted.posts) / Math.max(beatMs, nowMs - this.#counted.sinceMs),
    )
    this.#counted = { posts: 0, sinceMs: nowMs }
  }

  #news(posts: readonly Post[], hidden: readonly string[], withSummary: boolean): string | undefined {
    if (posts.length + hidden.length === 0 && !withSummary) return undefined
    return this.#message(sampleOf(posts), hidden, withSummary)
  }

  #message(posts: readonly Post[], hidden: readonly string[], withSummary: boolean): string {
    const { workerId, timeline, findings, online, wall } = this.#options
    const summary = () => ({
      popularTags: findings.trendingTags(Date.now()) ?? timeline.popularTags(limits.tagsShown),
      muted: findings.muted(Date.now()).slice(-mutedShown),
      online: online(),
      postsPerSecond: this.#postsPerSecond,
      wall,
    })
    const message: PageMessage = {
      type: 'page',
      worker: workerId,
      posts: posts.filter(({ id }) => !findings.isHidden(id)).map(shown),
      ...(hidden.length > 0 ? { hidden } : {}),
      ...(withSummary ? summary() : {}),
    }
    return JSON.stringify(message)
  }
}

function byTag(posts: readonly Post[]): Map<string, Post[]> {
  const tagged = new Map<string, Post[]>()
  for (const post of posts)
    for (const tag of new Set(hashtagsIn(post.text).map((each) => each.tag)))
      if (tagged.get(tag)?.push(post) === undefined) tagged.set(tag, [post])
  return tagged
}

/** The newest posts. Those of people go first, or the agents would drown them. */
function sampleOf(posts: readonly Post[]): readonly Post[] {
  if (posts.length <= sampleMax) return posts
  const ofPeople = posts.filter(({ author }) => author.startsWith('guest-')).slice(0, sampleMax)
  const sample = new Set(ofPeople)
  for (const post of posts) if (sample.size < sampleMax) sample.add(post)
  return posts.filter((post) => sample.has(post))
}

function shown({ id, author, text, atMs, replyTo, picture }: Post): ShownPost {
  return { id, author, text, atMs, replyTo, picture, hashtags: hashtagsIn(text) }
}
