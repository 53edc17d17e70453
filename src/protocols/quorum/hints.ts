import type { ByteString } from '../../core/base/bytes.ts'
import { batchBytes, itemOverheadBytes } from '../convergent/copy-state.ts'
import type { Core } from '../convergent/core.ts'
import { bytesOf, type Item } from '../convergent/entry.ts'
import type { NodeId } from '../raft/types.ts'

/** The most hints per peer. Anti-entropy repairs any further keys. */
const maxHints = 10_000

interface Batch {
  readonly id: number
  readonly items: readonly Item[]
  readonly sentMs: number
}

/**
 * Hinted handoff (Dynamo, section 4.6). A key's home is a replica that should store it. Keys that a home has not
 * confirmed are resent once it is back. A hint is only a key in memory, since the value is on this replica's disk.
 */
export class Hints {
  readonly #core: Core
  readonly #keys = new Map<NodeId, Set<ByteString>>()
  readonly #batches = new Map<NodeId, Batch>()

  constructor(core: Core) {
    this.#core = core
  }

  get size(): number {
    return [...this.#keys.values()].reduce((sum, keys) => sum + keys.size, 0)
  }

  add(home: NodeId, items: readonly Item[]): void {
    const keys = this.#keys.get(home) ?? new Set()
    this.#keys.set(home, keys)
    for (const [key] of items) if (keys.size < maxHints) keys.add(key)
  }

  /** Sends a home its hinted keys, one batch at a time. */
  handOff(home: NodeId): void {
    const core = this.#core
    const keys = this.#keys.get(home)
    if (keys === undefined || keys.size === 0 || !core.isHeard(home)) return
    const inFlight = this.#batches.get(home)
    if (inFlight !== undefined && core.nowMs - inFlight.sentMs <= core.silenceMs) return
    const items: Item[] = []
    let bytes = 0
    for (const key of keys) {
      const entry = core.state.get(key)
      if (entry === undefined) keys.delete(key)
      else items.push([key, entry])
      bytes += (entry === undefined ? 0 : bytesOf([key, entry])) + itemOverheadBytes
      if (bytes >= batchBytes) break
    }
    const id = core.nextId()
    this.#batches.set(home, { id, items, sentMs: core.nowMs })
    core.send(home, { type: 'store', id, items, after: 0, through: 0 })
  }

  stored(home: NodeId, id: number): void {
    const batch = this.#batches.get(home)
    if (batch?.id !== id) return
    this.#batches.delete(home)
    for (const [key, entry] of batch.items)
      if (this.#core.state.get(key) === entry) this.#keys.get(home)?.delete(key)
    this.handOff(home)
  }

  viewChanged(): void {
    this.#batches.clear()
    for (const home of this.#keys.keys()) if (!this.#core.peers.has(home)) this.#keys.delete(home)
  }
}
