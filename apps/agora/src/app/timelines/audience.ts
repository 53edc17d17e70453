import { setTimeout as wait } from 'node:timers/promises'
import type { Following } from '../agents/agent.ts'
import { Authors, type Subscribe } from './authors.ts'
import { limits } from '../limits.ts'
import type { Post } from '../agents/records.ts'

/** A post as all connections of a worker share it: encoded once. */
export interface SharedPost {
  readonly id: string
  readonly json: string
}

/** A connection: the socket of one agent, or a link of many. */
export interface Listener {
  hear(post: SharedPost, handle: string): void
}

/** An agent that is connected to this worker. */
interface Member {
  readonly handle: string
  listeners: readonly Listener[]
  /** Of itself too, as {@link Authors} numbers them. */
  follows: readonly number[]
  /** Of its follows. */
  version: number
}

export type ReadFeeds = (authors: readonly string[]) => Promise<(readonly Post[])[]>

const keptMs = 60_000

/** The agents that are connected here. A post is pushed to those that follow its author, and a timeline is merged when it is read. */
export class Audience {
  readonly #members = new Map<string, Member>()
  readonly #authors: Authors<Member>
  readonly #readFeeds: ReadFeeds
  /** The agents of a link share one list of listeners. A full garbage collection pays for each object. */
  readonly #lists = new WeakMap<Listener, readonly Listener[]>()
  /** Members that have gone, and still hold their authors. */
  #keptCount = 0

  constructor(readFeeds: ReadFeeds, subscribe: Subscribe = () => {}) {
    this.#authors = new Authors(subscribe)
    this.#readFeeds = readFeeds
  }

  get size(): number {
    return this.#members.size
  }

  has(handle: string): boolean {
    return this.#members.has(handle)
  }

  isListening(handle: string, listener: Listener): boolean {
    return this.#members.get(handle)?.listeners.includes(listener) === true
  }

  /** Posts that arrive for this member are pushed even if they were made as early as `sinceMs`. */
  pushSince(handle: string, sinceMs: number): void {
    this.#authors.backdate(this.#members.get(handle)?.follows ?? [], sinceMs)
  }

  /** True if a member is this agent or follows it. */
  knows(handle: string): boolean {
    return this.#authors.has(handle)
  }

  /** Those that have been connected for longest come first. */
  handles(): IterableIterator<string> {
    return this.#members.keys()
  }

  /** The members, and all whom they follow. */
  authors(): IterableIterator<string> {
    return this.#authors.handles()
  }

  /** Some of the author's posts may have been missed. */
  invalidate(author: string): void {
    this.#authors.invalidate(author)
  }

  /** True if the agent is here, with follows older than `version`. */
  isBehind(handle: string, version: number): boolean {
    return (this.#members.get(handle)?.version ?? Infinity) < version
  }

  add(handle: string, following: Following, listener: Listener): void {
    const member = this.#members.get(handle) ?? { handle, listeners: [], follows: [], version: -1 }
    this.#members.set(handle, member)
    if (!this.#lists.has(listener)) this.#lists.set(listener, [listener])
    const only = this.#lists.get(listener) as readonly Listener[]
    member.listeners = member.listeners.length === 0 ? only : member.listeners.concat(only)
    this.followsChanged(handle, following)
  }

  remove(handle: string, listener: Listener): void {
    const member = this.#leave(handle, listener)
    if (member !== undefined) this.#setAuthors(member, [])
  }

  /** The agents of a lost link will soon be back, so their authors' posts stay for a minute. Then they go bit by bit, for there may be thousands. */
  async removeAll(handles: Iterable<string>, listener: Listener): Promise<void> {
    const gone = [...handles].flatMap((handle) => this.#leave(handle, listener) ?? [])
    const isKept = this.#keptCount + gone.length <= limits.onlineMax
    this.#keptCount += gone.length
    if (isKept && gone.length > 0) await wait(keptMs, undefined, { ref: false })
    for (const [i, member] of gone.entries()) {
      this.#setAuthors(member, [])
      if (isKept && i % 100 === 99) await wait(100, undefined, { ref: false })
    }
    this.#keptCount -= gone.length
  }

  /** Does nothing if the agent is not here, or if a newer version is known. */
  followsChanged(handle: string, { follows, version }: Following): void {
    const member = this.#members.get(handle)
    if (member === undefined || version <= member.version) return
    member.version = version
    this.#setAuthors(member, [handle, ...follows])
  }

  /** Puts the post into the timelines, unless it is there. */
  deliver(post: Post): SharedPost | undefined {
    const json = this.#authors.keep(post)
    return json === undefined ? undefined : { id: post.id, json }
  }

  /** Delivers the post, and pushes it to the author's followers. Returns the number of pushes. */
  publish(post: Post): number {
    const shared = this.deliver(post)
    if (shared === undefined || !this.#authors.claimPush(post)) return 0
    let pushed = 0
    for (const { handle, listeners } of this.#authors.followersOf(post.author)) {
      if (handle === post.author) continue
      for (const listener of listeners) listener.hear(shared, handle)
      pushed += listeners.length
    }
    return pushed
  }

  /** Takes a post out of all timelines. */
  withdraw(postId: string): void {
    this.#authors.withdraw(postId)
  }

  /** The newest posts of a member's authors as a JSON array. `undefined` if it needs a {@link fill}. */
  timeline(handle: string, limit: number): string | undefined {
    const member = this.#members.get(handle)
    return member && this.#authors.timeline(member.follows, limit)
  }

  /** Reads only the feeds that no other member has needed. */
  async fill(handle: string): Promise<void> {
    const unread = this.#authors.unreadOf(this.#members.get(handle)?.follows ?? [])
    if (unread.length === 0) return
    const feeds = await this.#readFeeds(unread.map((author) => author.handle))
    for (const [i, author] of unread.entries()) this.#authors.complete(author, feeds[i] ?? [])
  }

  /** Returns the member if that was its last listener. */
  #leave(handle: string, listener: Listener): Member | undefined {
    const member = this.#members.get(handle)
    if (member === undefined) return undefined
    member.listeners = member.listeners.filter((each) => each !== listener)
    if (member.listeners.length > 0) return undefined
    this.#members.delete(handle)
    return member
  }

  #setAuthors(member: Member, handles: readonly string[]): void {
    const before = member.follows
    member.follows = handles.map((handle) => this.#authors.follow(handle, member))
    for (const follow of before) this.#authors.unfollow(follow)
  }
}
