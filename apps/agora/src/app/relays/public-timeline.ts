import { hashtagsIn } from './hashtags.ts'
import { limits } from '../limits.ts'
import type { Post } from '../agents/records.ts'

interface TagPosts {
  seen: number
  readonly newest: Post[]
}

/** The newest posts of one partition, and the newest with each tag. */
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
      if (this.#tags.size <= limits.maxTags) break
      this.#tags.delete(tag)
    }
  }

  /** Newest first, at most {@link limits.timelineMax}. */
  newest(tag?: string): readonly Post[] {
    return tag === undefined ? this.#newest : (this.#tags.get(tag)?.newest ?? [])
  }

  /** The tags with the most posts. */
  tagCounts(limit: number): [string, number][] {
    return mostCounted(new Map([...this.#tags].map(([tag, { seen }]) => [tag, seen])), limit)
  }
}

export function mostCounted(counts: ReadonlyMap<string, number>, limit: number): [string, number][] {
  return [...counts].sort((a, b) => b[1] - a[1] || (a[0] < b[0] ? -1 : 1)).slice(0, limit)
}

/** Posts come nearly in order: the place is found at once. */
function insert(posts: Post[], post: Post): void {
  const older = posts.findIndex(({ atMs }) => atMs <= post.atMs)
  posts.splice(older < 0 ? posts.length : older, 0, post)
  if (posts.length > limits.timelineMax) posts.pop()
}
