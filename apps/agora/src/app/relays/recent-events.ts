import type { AgentEvent } from './event-log.ts'

/** Events by author, each kept for at least `keptMs`. */
export class RecentEvents {
  readonly #keptMs: number
  #young = new Map<string, AgentEvent[]>()
  #old = new Map<string, AgentEvent[]>()
  #youngSinceMs = 0

  constructor(keptMs: number) {
    this.#keptMs = keptMs
  }

  add(events: readonly AgentEvent[]): void {
    const nowMs = performance.now()
    if (nowMs - this.#youngSinceMs > this.#keptMs) {
      this.#old = this.#young
      this.#young = new Map()
      this.#youngSinceMs = nowMs
    }
    for (const event of events)
      if (this.#young.get(event.author)?.push(event) === undefined) this.#young.set(event.author, [event])
  }

  /** Oldest first. */
  of(author: string): readonly AgentEvent[] | undefined {
    const young = this.#young.get(author)
    return this.#old.get(author)?.concat(young ?? []) ?? young
  }
}
