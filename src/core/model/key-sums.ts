import type { KeyValue } from '../contracts/store.ts'
import { runToEnd } from '../base/run-to-end.ts'
import type { Removal } from './removal.ts'
import { StateDigest } from './state-digest.ts'
import { versionBytes } from './store-size.ts'

/** The total size and checksum of the store's current keys and values, updated with each write. */
export class KeySums {
  #bytes: number
  readonly #digest: StateDigest
  /** Large range deletes that are still part of the sums, since their versions have not all been read. */
  #pendingRemovals: Removal[] = []

  constructor(bytes = 0, lanes?: StateDigest['lanes']) {
    this.#bytes = bytes
    this.#digest = new StateDigest(lanes)
  }

  /** Whether the sums already reflect all large range deletes, which are subtracted in the background. */
  get isSettled(): boolean {
    return this.#pendingRemovals.length === 0
  }

  /** The total size of the keys and values. It is an estimate until {@link isSettled}. */
  get bytes(): number {
    let bytes = this.#bytes
    for (const removal of this.#pendingRemovals) bytes -= removal.bytes
    return Math.max(0, bytes)
  }

  /** The checksum of all keys and values. Reading it settles all pending deletes at once, which may be slow. */
  get digest(): StateDigest {
    runToEnd(this.settle())
    return this.#digest
  }

  /** Returns an independent copy. */
  clone(): KeySums {
    const copy = new KeySums(this.#bytes, this.#digest.lanes)
    copy.#pendingRemovals = [...this.#pendingRemovals]
    return copy
  }

  /** Adds a key version to the totals. */
  add(kv: KeyValue): void {
    this.#bytes += versionBytes(kv)
    this.#digest.addVersion(kv)
  }

  /** Subtracts a key version from the totals. */
  remove(kv: KeyValue): void {
    this.#bytes -= versionBytes(kv)
    this.#digest.removeVersion(kv)
  }

  /** Adjusts only the total size, for a store that needs no checksum. */
  addBytes(bytes: number): void {
    this.#bytes += bytes
  }

  /** Queues a large range delete, to be subtracted from the size and checksum when {@link settle} runs. */
  removeLater(removal: Removal): void {
    this.#pendingRemovals.push(removal)
  }

  /** Subtracts the queued deletes in steps of about a millisecond. Concurrent callers and clones share the work. */
  *settle(): Generator<void, void, undefined> {
    for (let first = this.#pendingRemovals[0]; first !== undefined; first = this.#pendingRemovals[0]) {
      if (first.sumUp()) {
        this.#pendingRemovals.shift()
        this.#bytes -= first.bytes
        this.#digest.removeAll(first.digest)
      }
      yield
    }
  }
}
