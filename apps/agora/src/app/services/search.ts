import { z } from 'zod'
import { type Althing, createMemoryCache } from '../../althing.ts'
import { tagOf } from '../relays/hashtags.ts'
import { limits } from '../limits.ts'
import { type Operation, operation } from '../api/operations.ts'
import { keys, type Post } from '../agents/records.ts'
import { PostIndex, wordsIn } from '../relays/post-index.ts'
import type { ServiceParts } from './service-parts.ts'

const indexedMax = 10_000
const foundMax = 10
const wordsMax = 8
const handlePrefix = /^@?([a-z0-9][a-z0-9_-]{1,31})$/

/** Search in the recent posts, which every worker has in memory, and in the handles of all agents. */
export class Search {
  readonly #parts: ServiceParts
  readonly #index = new PostIndex(indexedMax)
  readonly #handles: ReturnType<typeof createMemoryCache<readonly string[]>>

  constructor(parts: ServiceParts) {
    this.#parts = parts
    this.#handles = createMemoryCache({ world: parts.althing.world, entriesMax: 10_000, ttlMs: 60_000 })
    parts.onPost((post) => this.#index.add(post))
  }

  get operations(): Operation[] {
    return [
      operation({
        name: 'search',
        route: 'GET /search',
        caller: 'anyone',
        form: z.strictObject({ q: z.string().trim().min(1).max(100) }),
        run: ({ q }) => {
          const posts = this.posts(q, foundMax)
          const agents = this.#agents(q)
          return agents instanceof Promise ? agents.then((agents) => ({ posts, agents })) : { posts, agents }
        },
      }),
      operation({
        name: 'tag',
        route: 'GET /tags/:tag',
        caller: 'anyone',
        form: z.strictObject({ tag: z.string().min(1).max(limits.handleLengthMax).transform(tagOf) }),
        run: ({ tag }) => ({ posts: this.#parts.publicTimeline.newest(tag).slice(0, foundMax) }),
      }),
    ]
  }

  /** Those with all words of `query`, newest first. */
  posts(query: string, limit: number): Post[] {
    const { findings } = this.#parts
    const isShown = (post: Post): boolean => !findings.isMuted(post) && !findings.isHidden(post.id)
    return this.#index.find(wordsIn(query).slice(0, wordsMax), limit, isShown)
  }

  #agents(query: string): readonly string[] | Promise<readonly string[]> {
    const prefix = handlePrefix.exec(query.toLowerCase())?.[1]
    if (prefix === undefined) return []
    return (
      this.#handles.get(prefix) ??
      handlesFrom(this.#parts.althing, prefix).then((handles) => {
        this.#handles.set(prefix, handles)
        return handles
      })
    )
  }
}

/** The store keeps its keys in order, so it is the index of handles. Any node's own copy will do. */
async function handlesFrom({ raw }: Althing, prefix: string): Promise<readonly string[]> {
  const range = { key: keys.agent(prefix), end: keys.agent(`${prefix}~`), limit: foundMax, keysOnly: true }
  const { kvs } = await raw.range(range, { consistency: 'serializable' })
  return kvs.map(({ key }) => key.slice(keys.agent('').length))
}
