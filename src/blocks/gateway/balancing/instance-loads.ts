interface Load {
  requests: number
  tunnels: number
  /** Requests whose reply has not begun. */
  waiting: number
  /** Requests that were sent since the instance last replied, counted up to {@link minSilentRequests}. */
  unanswered: number
  /** When the last of them was sent. */
  unansweredMs: number
}

/** A single slow request says nothing of an instance. */
const minSilentRequests = 5

const none = { requests: 0, tunnels: 0 } as const

/** What each instance has under way, and whether it still replies. Pure: time is given. */
export class InstanceLoads {
  readonly #loads = new Map<string, Load>()

  /** Forgets the others, once they have nothing under way. */
  retain(instanceIds: { has(id: string): boolean }): void {
    for (const [id, load] of this.#loads) if (isIdle(load) && !instanceIds.has(id)) this.#loads.delete(id)
  }

  of(instanceId: string): { readonly requests: number; readonly tunnels: number } {
    return this.#loads.get(instanceId) ?? none
  }

  count(instanceId: string, what: 'requests' | 'tunnels', change: 1 | -1): void {
    this.#at(instanceId)[what] += change
  }

  sent(instanceId: string, nowMs: number): void {
    const load = this.#at(instanceId)
    load.waiting += 1
    if (load.unanswered >= minSilentRequests) return
    load.unanswered += 1
    load.unansweredMs = nowMs
  }

  /** The instance replied: those that still wait are counted anew from now. */
  replied(instanceId: string, nowMs: number): void {
    const load = this.#at(instanceId)
    load.waiting -= 1
    load.unanswered = Math.min(load.waiting, minSilentRequests)
    load.unansweredMs = nowMs
  }

  /** No reply will come. `hasWaited` false: it was given up too early to tell anything of the instance. */
  gaveUp(instanceId: string, hasWaited: boolean): void {
    const load = this.#at(instanceId)
    load.waiting -= 1
    if (!hasWaited && load.unanswered > 0) load.unanswered -= 1
  }

  /** Instances that left several requests in a row without a reply, each for so long. */
  silent(forMs: number, nowMs: number): string[] {
    const found: string[] = []
    for (const [id, { unanswered, unansweredMs }] of this.#loads)
      if (unanswered >= minSilentRequests && nowMs - unansweredMs >= forMs) found.push(id)
    return found
  }

  /** What it left without a reply so far counts no more. */
  forgive(instanceId: string): void {
    this.#at(instanceId).unanswered = 0
  }

  #at(instanceId: string): Load {
    let load = this.#loads.get(instanceId)
    if (load === undefined) {
      load = { requests: 0, tunnels: 0, waiting: 0, unanswered: 0, unansweredMs: 0 }
      this.#loads.set(instanceId, load)
    }
    return load
  }
}

function isIdle({ requests, tunnels, waiting }: Load): boolean {
  return requests + tunnels + waiting === 0
}
