import type { Post } from '../app/agents/records.ts'
import { limits } from '../app/limits.ts'

/** Posts made this long before a connection was lost may still have been on their way. */
const overlapMs = 5_000

export const missedSince = (lostAtMs: number): number => Math.floor(lostAtMs - overlapMs)

/** A connection's latest pushes. An agent that reconnects names its own, so that it does not get them again. */
export class SeenPushes {
  readonly #pushes: { readonly post: Post; readonly to: readonly string[] }[] = []
  /** Built on demand, because few connections are lost. */
  #byHandle: Map<string, string[]> | undefined

  add(post: Post, to: readonly string[]): void {
    const sinceMs = missedSince(post.atMs)
    while ((this.#pushes[0]?.post.atMs ?? Infinity) < sinceMs) this.#pushes.shift()
    this.#pushes.push({ post, to })
    this.#byHandle = undefined
  }

  /** The ids of the posts, or `undefined` if there are none. */
  of(handle: string): string[] | undefined {
    this.#byHandle ??= this.#index()
    return this.#byHandle.get(handle)?.slice(-limits.maxSeen)
  }

  #index(): Map<string, string[]> {
    const ids = new Map<string, string[]>()
    for (const { post, to } of this.#pushes)
      for (const handle of to) if (ids.get(handle)?.push(post.id) === undefined) ids.set(handle, [post.id])
    return ids
  }
}
