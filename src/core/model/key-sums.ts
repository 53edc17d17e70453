import type { KeyValue } from '../contracts/store.ts'
import { runToEnd } from '../base/run-to-end.ts'
import type { Removal } from './removal.ts'
import { StateDigest } from './state-digest.ts'
import { versionBytes } from './store-size.ts'

/** What is known of a set of current versions without looking at each. */
export class KeySums {
  #bytes: number
  readonly #digest: StateDigest
  /** Still part of the two sums, since their versions have not all been read. */
  #owed: Removal[] = []

  constructor(bytes = 0, lanes?: StateDigest['lanes']) {
    this.#bytes = bytes
    this.#digest = new StateDigest(lanes)
  }

  get isSettled(): boolean {
    return this.#owed.length === 0
  }

  /** An estimate, unless settled. */
  get bytes(): number {
    let bytes = this.#bytes
    for (const removal of this.#owed) bytes -= removal.bytes
    return Math.max(0, bytes)
  }

  /** Settles at once, however long that takes. */
  get digest(): StateDigest {
    runToEnd(this.settle())
    return this.#digest
  }

  clone(): KeySums {
    const copy = new KeySums(this.#bytes, this.#digest.lanes)
    copy.#owed = [...this.#owed]
    return copy
  }

  add(kv: KeyValue): void {
    this.#bytes += versionBytes(kv)
    this.#digest.addVersion(kv)
  }

  remove(kv: KeyValue): void {
    this.#bytes -= versionBytes(kv)
    this.#digest.removeVersion(kv)
  }

  /** For a model that needs no digest. */
  addBytes(bytes: number): void {
    this.#bytes += bytes
  }

  removeLater(removal: Removal): void {
    this.#owed.push(removal)
  }

  /** In steps of about a millisecond. Several callers, also on clones, share the work. */
  *settle(): Generator<void, void, undefined> {
    for (let first = this.#owed[0]; first !== undefined; first = this.#owed[0]) {
      if (first.sumUp()) {
        this.#owed.shift()
        this.#bytes -= first.bytes
        this.#digest.removeAll(first.digest)
      }
      yield
    }
  }
}
