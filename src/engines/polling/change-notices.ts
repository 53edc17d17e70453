import type { KeyRange } from '../../core/contracts/store.ts'
import type { ListenerEvents } from './server.ts'

/** Notifies a client of the changes that its watches cover. Notices may be lost, or arrive without a change. */
export interface ChangeNotices {
  /** Subscribes, and forgets the ranges that were followed. Returns a function that unsubscribes. */
  listen(events: ListenerEvents): () => void
  /** Asks for notices about these ranges. Returns a promise if that needs a call to the server. */
  follow(ranges: readonly KeyRange[]): Promise<void> | undefined
}

/** Unused addresses are kept this long, because a watch is often opened again. */
const lingerMs = 900

/** The addresses under which the server sends a client its notices. */
export class FollowedAddresses {
  /** When each address was last needed. */
  readonly #followed = new Map<string, number>()

  get isEmpty(): boolean {
    return this.#followed.size === 0
  }

  /** Returns the changes to send to the server, or `undefined` if there are none. */
  update(needed: readonly string[], nowMs: number): { added: string[]; dropped: string[] } | undefined {
    const added: string[] = []
    const dropped: string[] = []
    for (const address of needed) {
      if (!this.#followed.has(address)) added.push(address)
      this.#followed.set(address, nowMs)
    }
    for (const [address, neededMs] of this.#followed)
      if (nowMs - neededMs > lingerMs && this.#followed.delete(address)) dropped.push(address)
    return added.length + dropped.length === 0 ? undefined : { added, dropped }
  }

  clear(): void {
    this.#followed.clear()
  }
}
