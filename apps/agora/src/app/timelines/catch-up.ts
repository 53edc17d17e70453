import { setTimeout as wait } from 'node:timers/promises'
import type { Post } from '../agents/records.ts'
import { asciiJson } from '../api/operations.ts'
import { limits } from '../limits.ts'
import type { Audience, Listener, SharedPost } from './audience.ts'

/** An agent that has reconnected, and wants the pushes since it lost its connection. */
export interface Return {
  readonly handle: string
  readonly follows: readonly string[]
  readonly listener: Listener
  readonly sinceMs: number
  /** The ids of the posts that it has already. */
  readonly seen?: readonly string[] | undefined
}

export interface CatchUpOptions {
  readonly audience: Pick<Audience, 'isListening' | 'pushSince'>
  /** Each author's posts, oldest first. */
  readonly postsSince: (authors: ReadonlySet<string>, sinceMs: number) => Promise<readonly Post[]>
  readonly warn: (error: unknown) => void
}

const gatherMs = 100
const retryMs = 1_000
const maxBatch = 500

/** Sends returning agents the posts that they missed. These come from the relays' memory, so a crowd that returns reads no feeds. */
export class CatchUp {
  readonly #options: CatchUpOptions
  readonly #due: Return[] = []
  #isRunning = false

  constructor(options: CatchUpOptions) {
    this.#options = options
  }

  /** Call it after the agent has joined the audience, which brings all later posts. */
  add(returned: Return): void {
    this.#options.audience.pushSince(returned.handle, returned.sinceMs)
    if (this.#due.length < limits.onlineMax) this.#due.push(returned)
    else this.#options.warn(new Error(`${limits.onlineMax} agents await missed posts; further ones get none`))
    if (!this.#isRunning) void this.#work()
  }

  async #work(): Promise<void> {
    this.#isRunning = true
    while (this.#due.length > 0) {
      if (this.#due.length < maxBatch) await wait(gatherMs, undefined, { ref: false })
      const batch = this.#due.splice(0, maxBatch).filter(this.#isHere)
      try {
        await this.#serve(batch)
      } catch (error) {
        this.#options.warn(error)
        this.#due.unshift(...batch)
        await wait(retryMs, undefined, { ref: false })
      }
    }
    this.#isRunning = false
  }

  async #serve(batch: readonly Return[]): Promise<void> {
    const followers = new Map<string, Return[]>()
    for (const each of batch)
      for (const author of each.follows)
        if (followers.get(author)?.push(each) === undefined) followers.set(author, [each])
    const sinceMs = Math.min(...batch.map((each) => each.sinceMs))
    for (const post of await this.#options.postsSince(new Set(followers.keys()), sinceMs)) {
      const shared: SharedPost = { id: post.id, json: asciiJson(post) }
      for (const each of followers.get(post.author) ?? [])
        if (post.atMs >= each.sinceMs && each.seen?.includes(post.id) !== true && this.#isHere(each))
          each.listener.hear(shared, each.handle)
    }
  }

  readonly #isHere = ({ handle, listener }: Return): boolean =>
    this.#options.audience.isListening(handle, listener)
}
