import { setTimeout as wait } from 'node:timers/promises'
import type { Following } from './agent.ts'
import { limits } from './limits.ts'
import { asciiJson } from './operations.ts'
import { newestFirst, type Post, splitPostId } from './records.ts'

/** A post as all inboxes and connections of a worker share it: encoded once. */
export interface SharedPost extends Pick<Post, 'id' | 'atMs'> {
  readonly number: number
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
  /** Itself, and those it follows. */
  authors: readonly Author[]
  /** Of its follows. */
  version: number
  /** Its timeline, newest first. `undefined` until it is read, and after a change of follows. */
  inbox: SharedPost[] | undefined
  /** The inbox holds as many posts as the member has ever asked for. */
  depth: number
}

/** An agent whose posts some member gets. */
interface Author {
  readonly handle: string
  readonly members: Member[]
  /** Newest first. */
  posts: readonly SharedPost[]
  /** Until its feed has been read, `posts` has only those that came since. */
  isWhole: boolean
}

export type ReadFeeds = (authors: readonly string[]) => Promise<(readonly Post[])[]>

const noPosts: readonly SharedPost[] = []
const keptMs = 60_000

/** The agents that are connected here, with their inboxes. Each post fans out to those that follow its author. */
export class Audience {
  readonly #members = new Map<string, Member>()
  readonly #authors = new Map<string, Author>()
  readonly #readFeeds: ReadFeeds
  /** Members that have gone, and still hold their authors. */
  #keptCount = 0

  constructor(readFeeds: ReadFeeds) {
    this.#readFeeds = readFeeds
  }

  get size(): number {
    return this.#members.size
  }

  has(handle: string): boolean {
    return this.#members.has(handle)
  }

  /** Those that have been connected for longest come first. */
  handles(): IterableIterator<string> {
    return this.#members.keys()
  }

  add(handle: string, following: Following, listener: Listener): void {
    const member = this.#members.get(handle) ?? {
      handle,
      listeners: [],
      authors: [],
      version: -1,
      inbox: undefined,
      depth: 0,
    }
    this.#members.set(handle, member)
    member.listeners = member.listeners.concat(listener)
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

  /** Puts the post into the inboxes, unless it is there. */
  deliver(post: Post): SharedPost | undefined {
    const author = this.#authors.get(post.author)
    if (author === undefined) return undefined
    const known = author.posts.find(({ id }) => id === post.id)
    if (known !== undefined) return known
    const shared = share(post)
    keep(author, [shared])
    if (author.posts.includes(shared))
      for (const { inbox, depth } of author.members) if (inbox !== undefined) insert(inbox, shared, depth)
    return shared
  }

  /** Delivers the post, and pushes it to the author's followers. Returns the number of pushes. */
  publish(post: Post): number {
    const shared = this.deliver(post)
    if (shared === undefined) return 0
    let pushed = 0
    for (const { handle, listeners } of this.#authors.get(post.author)?.members ?? []) {
      if (handle === post.author) continue
      for (const listener of listeners) listener.hear(shared, handle)
      pushed += listeners.length
    }
    return pushed
  }

  /** Takes a post out of all inboxes. */
  withdraw(postId: string): void {
    const author = this.#authors.get(splitPostId(postId).author)
    if (author === undefined) return
    author.posts = author.posts.filter(({ id }) => id !== postId)
    for (const member of author.members) member.inbox = undefined
  }

  /** The newest posts of a member's inbox as a JSON array. `undefined` until {@link fill} has been called with this limit or more. */
  timeline(handle: string, limit: number): string | undefined {
    const member = this.#members.get(handle)
    if (member?.inbox === undefined || member.depth < limit) return undefined
    const { inbox } = member
    let text = inbox[0]?.json ?? ''
    for (let i = 1; i < Math.min(limit, inbox.length); i++) text += `,${(inbox[i] as SharedPost).json}`
    return `[${text}]`
  }

  /** Reads only the feeds that no other member has needed. The inbox stays empty if the follows change meanwhile. */
  async fill(handle: string, limit: number = limits.timelineMax): Promise<void> {
    const member = this.#members.get(handle)
    if (member === undefined) return
    const { authors } = member
    const unread = authors.filter(({ isWhole }) => !isWhole)
    const feeds = unread.length === 0 ? [] : await this.#readFeeds(unread.map((author) => author.handle))
    for (const [i, author] of unread.entries()) {
      if (author.isWhole) continue
      author.isWhole = true
      const missing = (feeds[i] ?? []).filter((post) => !author.posts.some(({ id }) => id === post.id))
      if (missing.length > 0) keep(author, missing.map(share))
    }
    if (member.authors !== authors) return
    const inbox: SharedPost[] = []
    member.depth = Math.max(member.depth, limit)
    for (const { posts } of authors) for (const post of posts) if (!insert(inbox, post, member.depth)) break
    member.inbox = inbox
  }

  /** Returns the member if that was its last listener. */
  #leave(handle: string, listener: Listener): Member | undefined {
    const member = this.#members.get(handle)
    if (member === undefined) return undefined
    member.listeners = member.listeners.filter((each) => each !== listener)
    if (member.listeners.length > 0) return undefined
    this.#members.delete(handle)
    member.inbox = undefined
    return member
  }

  #setAuthors(member: Member, handles: readonly string[]): void {
    const before = member.authors
    member.authors = handles.map((handle) => {
      let author = this.#authors.get(handle)
      if (author === undefined) {
        author = { handle, members: [member], posts: noPosts, isWhole: false }
        this.#authors.set(handle, author)
      } else if (!before.includes(author)) author.members.push(member)
      return author
    })
    member.inbox = undefined
    for (const author of before) {
      if (member.authors.includes(author)) continue
      const { members } = author
      members[members.indexOf(member)] = members.at(-1) as Member
      members.pop()
      if (members.length === 0) this.#authors.delete(author.handle)
    }
  }
}

function share(post: Post): SharedPost {
  return { id: post.id, atMs: post.atMs, number: splitPostId(post.id).number, json: asciiJson(post) }
}

function keep(author: Author, posts: readonly SharedPost[]): void {
  author.posts = [...posts, ...author.posts]
    .sort((a, b) => b.number - a.number)
    .slice(0, limits.postsPerAuthorMax)
    .sort(newestFirst)
}

/** Returns false if the post is too old for a full inbox. */
function insert(inbox: SharedPost[], post: SharedPost, depth: number): boolean {
  const last = inbox[depth - 1]
  if (last !== undefined && newestFirst(last, post) < 0) return false
  let at = 0
  while (at < inbox.length && newestFirst(inbox[at] as SharedPost, post) < 0) at++
  for (let i = Math.min(inbox.length, depth - 1); i > at; i--) inbox[i] = inbox[i - 1] as SharedPost
  inbox[at] = post
  return true
}
