interface Load {
  requests: number
  tunnels: number
  /** Requests whose reply has not begun. */
  waiting: number
  /** Requests that were sent since the instance last replied, counted up to {@link minSilentRequests}. */
  unanswered: number
  /** When the last counted one was sent, or when the instance last replied. */
  unansweredMs: number
}

/** It takes this many unanswered requests to call an instance hung, since one slow request proves nothing. */
const minSilentRequests = 5

const none = { requests: 0, tunnels: 0 } as const

/** Tracks each instance's requests in flight, and whether it still replies. The caller passes the time. */
export class InstanceLoads {
  readonly #loads = new Map<string, Load>()

  /** Forgets all other instances, once they have nothing in flight. */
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

  /** Records a reply. The requests that still wait count as unanswered from now on. */
  replied(instanceId: string, nowMs: number): void {
    const load = this.#at(instanceId)
    load.waiting -= 1
    load.unanswered = Math.min(load.waiting, minSilentRequests)
    load.unansweredMs = nowMs
  }

  /** Records that no reply will come. Unless `hasWaited`, it ended too early to count against the instance. */
  gaveUp(instanceId: string, hasWaited: boolean): void {
    const load = this.#at(instanceId)
    load.waiting -= 1
    if (!hasWaited && load.unanswered > 0) load.unanswered -= 1
  }

  /** The instances that have left several consecutive requests unanswered for `forMs`. */
  silent(forMs: number, nowMs: number): string[] {
    const found: string[] = []
    for (const [id, { unanswered, unansweredMs }] of this.#loads)
      if (unanswered >= minSilentRequests && nowMs - unansweredMs >= forMs) found.push(id)
    return found
  }

  /** Resets the instance's count of unanswered requests. */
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
