import { z } from 'zod'
import { postIdForm } from '../api/forms.ts'
import { asciiJson, Encoded, operation } from '../api/operations.ts'
import { atFirstUse, type Start } from './service-parts.ts'

const periodMs = 5_000
/** Each refresh of a cached post costs three writes, so only few posts are worth it. */
const hotMax = 8
const maxCounted = 20_000

/** Tells the posts that are read often, in this period of five seconds or the last. */
export class Heat {
  #reads = new Map<string, number>()
  #hot = new Set<string>()
  #wasHot = new Set<string>()

  /** Counts a read. */
  isHot(id: string, readsToBeHot: number): boolean {
    if (this.#hot.has(id)) return true
    const reads = (this.#reads.get(id) ?? 0) + 1
    if (this.#reads.size < maxCounted) this.#reads.set(id, reads)
    if (reads >= readsToBeHot && this.#hot.size < hotMax) this.#hot.add(id)
    return this.#hot.has(id) || this.#wasHot.has(id)
  }

  nextPeriod(): void {
    this.#wasHot = this.#hot
    this.#hot = new Set()
    this.#reads = new Map()
  }
}

/** `read`: a hot post comes from the cache, with claps that are a few seconds old. Any other comes from its author's agent. */
export const startHotPosts: Start = ({ althing, agents, background, settings, findings }) => {
  const heat = new Heat()
  background.repeat(async () => heat.nextPeriod(), periodMs)
  const cache = atFirstUse(() =>
    althing.caches.open<string>('agora.posts', {
      ttl: '5s',
      staleFor: '2s',
      waitTimeout: '250ms',
      load: async (id) => asciiJson(await agents.read(id)),
    }),
  )
  const encoded = (json: string | undefined): Encoded => new Encoded(json as string)
  return [
    operation({
      name: 'read',
      route: 'GET /posts/:handle/:number',
      caller: 'anyone',
      form: z.strictObject({ post: postIdForm }),
      fromHttp: ({ handle, number }) => ({ post: `${handle}/${number}` }),
      run: ({ post }) =>
        heat.isHot(post, settings().readsToBeHot) && !findings.isHidden(post)
          ? cache().get(post).then(encoded)
          : agents.read(post),
    }),
  ]
}
