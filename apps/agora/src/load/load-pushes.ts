import type { LoadAgent, LoadRequest } from './load-agent.ts'
import { giveUpMs } from './load-courier.ts'
import type { Post } from '../app/agents/records.ts'

interface Awaited {
  readonly request: LoadRequest
  readonly listeners: Map<string, LoadAgent>
  isPosted: boolean
}

const lookEveryMs = 50
const listenersLookedAt = 300
/** From the time a post was due. */
const lateMs = 2 * giveUpMs

/** Finds out, for a sample of the posts, whether the followers who are online get them. */
export class PushSample {
  arrived = 0
  missed = 0
  /** By author, oldest first. */
  readonly #awaited = new Map<string, Awaited>()
  #lookedMs = Number.NEGATIVE_INFINITY

  posting(request: LoadRequest, someListeners: (count: number) => readonly LoadAgent[]): void {
    const author = request.agent.handle
    if (request.dueMs - this.#lookedMs < lookEveryMs || this.#awaited.has(author)) return
    this.#lookedMs = request.dueMs
    const followers = someListeners(listenersLookedAt).filter((agent) => follows(agent, author))
    const listeners = new Map(followers.map((agent) => [agent.handle, agent]))
    if (listeners.size > 0) this.#awaited.set(author, { request, listeners, isPosted: false })
  }

  posted(request: LoadRequest): void {
    const awaited = this.#awaited.get(request.agent.handle)
    if (awaited?.request === request) awaited.isPosted = true
  }

  pushed({ author, text }: Post, to: readonly string[]): void {
    const awaited = this.#awaited.get(author)
    if (awaited === undefined || awaited.request.input['text'] !== text) return
    for (const handle of to) if (awaited.listeners.delete(handle)) this.arrived += 1
    if (awaited.listeners.size === 0) this.#awaited.delete(author)
  }

  sweep(nowMs: number): void {
    for (const [author, { request, listeners, isPosted }] of this.#awaited) {
      if (nowMs - request.dueMs < lateMs) return
      this.#awaited.delete(author)
      if (isPosted) this.missed += [...listeners.values()].filter((agent) => follows(agent, author)).length
    }
  }
}

function follows(agent: LoadAgent, author: string): boolean {
  return agent.following?.includes(author) === true && !agent.hasLeft && !agent.isChangingFollows
}
