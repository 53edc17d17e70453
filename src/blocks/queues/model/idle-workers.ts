// A queue's list of idle workers. Each has a store key that it watches. The queue offers it work, and so wakes it, by
// deleting that key or writing a value into it. Offers go round in the order of the names.
import type { ClaimReply } from '../../../core/contracts/job-store.ts'
import type { Draft } from './draft.ts'
import { idleKey, lastPlace } from './layout.ts'
import type { Head } from './records.ts'

/** A worker's places on the idle list, as Redis and PostgreSQL number them in a claim's reply. */
export const idlePlaces = [undefined, 'unlisted', 'listed', 'newest'] as const
/** A backlog is offered to this many workers. Each passes the rest on, so the number of active workers doubles. */
export const maxOffers = 2
/** One commit examines this many entries of the list. */
export const maxLooks = 4

export class IdleWorkers {
  /** True if the list has too many dead workers to be relied on, so every worker must claim again. */
  mustWakeAll = false
  readonly #draft: Draft
  readonly #head: Head

  constructor(draft: Draft, head: Head) {
    this.#draft = draft
    this.#head = head
  }

  /** Adds or removes a worker. */
  set(worker: string, isIdle: boolean): ClaimReply['idle'] {
    const idle = (this.#head.idle ??= { count: 0, tick: 0, newest: '', offered: '' })
    const wasIdle = idle.count > 0 && this.#draft.get(idleKey(worker)) !== undefined
    if (isIdle !== wasIdle) {
      this.#draft.set(idleKey(worker), isIdle ? '' : undefined)
      idle.count += isIdle ? 1 : -1
      if (isIdle) idle.newest = worker
    }
    if (!isIdle) return 'unlisted'
    return idle.newest === worker ? 'newest' : 'listed'
  }

  // Offers work to the next workers after the last one offered. Entries of workers without a member key are dropped.
  offer(): void {
    const draft = this.#draft
    const { idle, counts } = this.#head
    if (idle === undefined || idle.count === 0) return
    const from = `${idle.offered}\0`
    const next = [
      ...draft.stored(idleKey(''), from, lastPlace, maxLooks),
      ...draft.stored(idleKey(''), '', from, maxLooks),
    ].map(([worker]) => worker)
    const workers = next.filter((worker) => !draft.writes.has(idleKey(worker))).slice(0, maxLooks)
    const alive = workers.filter((worker) => draft.get(`members/${worker}`) !== undefined)
    const lastToOffer = alive[Math.min(maxOffers, counts.waiting || 1) - 1]
    for (const worker of workers) {
      draft.set(idleKey(worker), undefined)
      idle.count -= 1
      idle.offered = worker
      if (worker === lastToOffer) break
    }
    if (alive.length > 0) return
    // No stored worker is alive, so wake all, or else the one that has joined the list in this commit.
    if (workers.length === maxLooks) this.mustWakeAll = true
    // A key that was created and deleted within one commit would cause no watch event, so it gets a value.
    else if (draft.writes.get(idleKey(idle.newest)) === '') draft.set(idleKey(idle.newest), 'offer')
  }
}
