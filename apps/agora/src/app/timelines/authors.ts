import { limits } from '../limits.ts'
import { asciiJson } from '../api/operations.ts'
import { type Post, splitPostId } from '../agents/records.ts'
import { noRow, Rows } from './rows.ts'

/** `unread` is 0 once the author's feed has been read. Until then it tells this author from earlier ones in the same row. */
const ofAuthor = { firstFollow: 0, newestPost: 1, unread: 2, followedMs: 3, pushed: 4 } as const
const ofFollow = { author: 0, previous: 1, next: 2 } as const
const ofPost = { author: 0, number: 1, atMs: 2, older: 3 } as const

/** How far the clocks of two workers may differ. */
const skewMs = 1_000

/** Told when a subject gets its first follower on this worker, and when it loses its last. */
export type Subscribe = (subject: string, isWanted: boolean) => void

export interface UnreadAuthor {
  readonly handle: string
  readonly row: number
  readonly serial: number
}

/** The agents whom somebody on this worker follows, with their followers and their newest posts as JSON. */
export class Authors<Follower> {
  readonly #rows = new Map<string, number>()
  readonly #authors = new Rows(5)
  readonly #follows = new Rows(3)
  readonly #posts = new Rows(4)
  readonly #handles = ['']
  readonly #followers: (Follower | undefined)[] = [undefined]
  readonly #jsons = ['']
  readonly #subscribe: Subscribe
  #serial = 0

  constructor(subscribe: Subscribe) {
    this.#subscribe = subscribe
  }

  handles(): IterableIterator<string> {
    return this.#rows.keys()
  }

  has(handle: string): boolean {
    return this.#rows.has(handle)
  }

  /** These authors count as followed since `sinceMs`, or earlier. */
  backdate(follows: readonly number[], sinceMs: number): void {
    for (const follow of follows) {
      const author = this.#follows.get(follow, ofFollow.author)
      if (sinceMs < this.#authors.get(author, ofAuthor.followedMs))
        this.#authors.set(author, ofAuthor.followedMs, sinceMs)
    }
  }

  /** The author's feed must be read again. */
  invalidate(handle: string): void {
    const author = this.#rows.get(handle)
    if (author !== undefined) this.#authors.set(author, ofAuthor.unread, ++this.#serial)
  }

  /** True once for each new post. Relays also send repeats, and posts from before the subscription. */
  claimPush({ id, author: handle, atMs }: Post): boolean {
    const author = this.#rows.get(handle)
    const { number } = splitPostId(id)
    if (author === undefined || number <= this.#authors.get(author, ofAuthor.pushed)) return false
    this.#authors.set(author, ofAuthor.pushed, number)
    return atMs >= this.#authors.get(author, ofAuthor.followedMs) - skewMs
  }

  /** Returns the number of this follow. */
  follow(handle: string, follower: Follower): number {
    const author = this.#rows.get(handle) ?? this.#add(handle)
    const follow = this.#follows.add()
    const next = this.#authors.get(author, ofAuthor.firstFollow)
    this.#followers[follow] = follower
    this.#follows.set(follow, ofFollow.author, author)
    this.#follows.set(follow, ofFollow.next, next)
    if (next !== noRow) this.#follows.set(next, ofFollow.previous, follow)
    this.#authors.set(author, ofAuthor.firstFollow, follow)
    return follow
  }

  /** An author is forgotten with its last follower. */
  unfollow(follow: number): void {
    const author = this.#follows.get(follow, ofFollow.author)
    const previous = this.#follows.get(follow, ofFollow.previous)
    const next = this.#follows.get(follow, ofFollow.next)
    this.#follows.remove(follow)
    this.#followers[follow] = undefined
    if (next !== noRow) this.#follows.set(next, ofFollow.previous, previous)
    if (previous !== noRow) this.#follows.set(previous, ofFollow.next, next)
    else if (next !== noRow) this.#authors.set(author, ofAuthor.firstFollow, next)
    else this.#remove(author)
  }

  followersOf(handle: string): Follower[] {
    const followers: Follower[] = []
    let follow = this.#authors.get(this.#rows.get(handle) ?? noRow, ofAuthor.firstFollow)
    for (; follow !== noRow; follow = this.#follows.get(follow, ofFollow.next))
      followers.push(this.#followers[follow] as Follower)
    return followers.reverse()
  }

  /** Returns the post's JSON, unless nobody follows its author. */
  keep(post: Post): string | undefined {
    const author = this.#rows.get(post.author)
    return author === undefined ? undefined : this.#keep(author, [post])[0]
  }

  withdraw(postId: string): void {
    const { author: handle, number } = splitPostId(postId)
    const author = this.#rows.get(handle)
    if (author === undefined) return
    const posts = this.#postsOf(author)
    const at = posts.findIndex((post) => this.#numberOf(post) === number)
    if (at >= 0) this.#free(posts.splice(at, 1))
    this.#link(author, posts)
  }

  unreadOf(follows: readonly number[]): UnreadAuthor[] {
    const unread: UnreadAuthor[] = []
    for (const follow of follows) {
      const row = this.#follows.get(follow, ofFollow.author)
      const serial = this.#authors.get(row, ofAuthor.unread)
      if (serial !== 0) unread.push({ handle: this.#handles[row] as string, row, serial })
    }
    return unread
  }

  /** Ignores the feed if the author was forgotten meanwhile, since posts may have been missed. */
  complete({ row, serial }: UnreadAuthor, feed: readonly Post[]): void {
    if (this.#authors.get(row, ofAuthor.unread) !== serial) return
    this.#authors.set(row, ofAuthor.unread, 0)
    if (feed.length > 0) this.#keep(row, feed)
  }

  /** Merges the authors' posts into a JSON array. `undefined` while a feed is unread. */
  timeline(follows: readonly number[], limit: number): string | undefined {
    const heads: number[] = []
    for (const follow of follows) {
      const author = this.#follows.get(follow, ofFollow.author)
      if (this.#authors.get(author, ofAuthor.unread) !== 0) return undefined
      const post = this.#authors.get(author, ofAuthor.newestPost)
      if (post !== noRow) heads.push(post)
    }
    let text = ''
    for (let count = 0; count < limit && heads.length > 0; count++) {
      let best = 0
      for (let i = 1; i < heads.length; i++)
        if (this.#newestFirst(heads[i] as number, heads[best] as number) < 0) best = i
      const post = heads[best] as number
      text += count === 0 ? this.#jsons[post] : `,${this.#jsons[post]}`
      const older = this.#posts.get(post, ofPost.older)
      heads[best] = older === noRow ? (heads.at(-1) as number) : older
      if (older === noRow) heads.pop()
    }
    return `[${text}]`
  }

  #add(handle: string): number {
    const author = this.#authors.add()
    this.#authors.set(author, ofAuthor.unread, ++this.#serial)
    this.#handles[author] = handle
    this.#rows.set(handle, author)
    this.#authors.set(author, ofAuthor.followedMs, Date.now())
    this.#subscribe(handle, true)
    return author
  }

  #remove(author: number): void {
    this.#free(this.#postsOf(author))
    this.#rows.delete(this.#handles[author] as string)
    this.#subscribe(this.#handles[author] as string, false)
    this.#handles[author] = ''
    this.#authors.remove(author)
  }

  #keep(author: number, added: readonly Post[]): string[] {
    const posts = this.#postsOf(author)
    const jsons = added.map((post) => {
      const { number } = splitPostId(post.id)
      let row = posts.find((each) => this.#numberOf(each) === number)
      if (row === undefined) {
        row = this.#posts.add()
        this.#posts.set(row, ofPost.author, author)
        this.#posts.set(row, ofPost.number, number)
        this.#posts.set(row, ofPost.atMs, post.atMs)
        this.#jsons[row] = asciiJson(post)
        posts.push(row)
      }
      return this.#jsons[row] as string
    })
    posts.sort((a, b) => this.#numberOf(b) - this.#numberOf(a))
    this.#free(posts.splice(limits.postsPerAuthorMax))
    posts.sort((a, b) => this.#newestFirst(a, b))
    this.#link(author, posts)
    return jsons
  }

  #postsOf(author: number): number[] {
    const posts: number[] = []
    let post = this.#authors.get(author, ofAuthor.newestPost)
    for (; post !== noRow; post = this.#posts.get(post, ofPost.older)) posts.push(post)
    return posts
  }

  #link(author: number, posts: readonly number[]): void {
    this.#authors.set(author, ofAuthor.newestPost, posts[0] ?? noRow)
    for (const [i, post] of posts.entries()) this.#posts.set(post, ofPost.older, posts[i + 1] ?? noRow)
  }

  #free(posts: readonly number[]): void {
    for (const post of posts) {
      this.#posts.remove(post)
      this.#jsons[post] = ''
    }
  }

  #numberOf(post: number): number {
    return this.#posts.get(post, ofPost.number)
  }

  /** As `newestFirst` of the records. */
  #newestFirst(a: number, b: number): number {
    const olderMs = this.#posts.get(b, ofPost.atMs) - this.#posts.get(a, ofPost.atMs)
    return olderMs || (this.#idOf(a) < this.#idOf(b) ? -1 : 1)
  }

  #idOf(post: number): string {
    return `${this.#handles[this.#posts.get(post, ofPost.author)]}/${this.#numberOf(post)}`
  }
}
