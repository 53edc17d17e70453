import { hashtagsIn } from './hashtags.ts'
import { limits } from '../limits.ts'
import type { Post } from '../agents/records.ts'

interface TagPosts {
  seen: number
  readonly newest: Post[]
}

/** The newest posts of everybody, and the newest with each tag. In memory: each worker follows all posts, so all of them have the same. */
export class PublicTimeline {
  readonly #newest: Post[] = []
  /** The tag that was used least recently comes first. */
  readonly #tags = new Map<string, TagPosts>()

  add(post: Post): void {
    insert(this.#newest, post)
    for (const tag of new Set(hashtagsIn(post.text).map((each) => each.tag))) {
      const posts = this.#tags.get(tag) ?? { seen: 0, newest: [] }
      posts.seen += 1
      insert(posts.newest, post)
      this.#tags.delete(tag)
      this.#tags.set(tag, posts)
    }
    for (const tag of this.#tags.keys()) {
      if (this.#tags.size <= limits.tagsMax) break
      this.#tags.delete(tag)
    }
  }

  remove(postId: string): void {
    for (const posts of [this.#newest, ...[...this.#tags.values()].map(({ newest }) => newest)]) {
      const at = posts.findIndex(({ id }) => id === postId)
      if (at >= 0) posts.splice(at, 1)
    }
  }

  /** Newest first, at most {@link limits.timelineMax}. */
  newest(tag?: string): readonly Post[] {
    return tag === undefined ? this.#newest : (this.#tags.get(tag)?.newest ?? [])
  }

  /** Those with the most posts, in the order of the alphabet: it stays while the numbers change. */
  popularTags(count: number): string[] {
    return [...this.#tags]
      .sort(([, a], [, b]) => b.seen - a.seen)
      .slice(0, count)
      .map(([tag]) => tag)
      .sort()
  }
}

/** Posts come nearly in order: the place is found at once. */
function insert(posts: Post[], post: Post): void {
  const older = posts.findIndex(({ atMs }) => atMs <= post.atMs)
  posts.splice(older < 0 ? posts.length : older, 0, post)
  if (posts.length > limits.timelineMax) posts.pop()
}
