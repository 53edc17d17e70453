import { prefixRange } from '../../../core/base/bytes.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { Operation, Store } from '../../../core/contracts/store.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { storedNames } from '../../../core/messages/stored-names.ts'
import { maxPieceBytes, type StateStorage } from './state-storage.ts'

const piecesPerTxn = 100
/** Small runs are written in the checkpoint's own transaction. These limits bound its size. */
const smallRuns = { maxBytes: 16 * 1024, maxUnwritten: 4, max: 32 }

/** Stores a stream instance's state in the store. Each piece of a sorted run is a key: `PREFIX/RUN/POSITION`. */
export class KeyStorage implements StateStorage {
  readonly #store: Store
  readonly #prefix: string
  /** Small runs stay in memory too, since they may be read before their checkpoint commits. */
  readonly #small = new Map<string, Buffer>()
  #unwritten: Map<string, Operation[]> | undefined

  constructor(store: Store, prefix: string) {
    this.#store = store
    this.#prefix = prefix
  }

  /** Writes the pieces in batches. A small run that comes whole waits for the checkpoint's transaction instead. */
  async write(run: string, position: number, pieces: readonly Uint8Array[]): Promise<void> {
    let then: Operation[] = []
    let from = position
    let at = position
    for (const [i, value] of pieces.entries()) {
      then.push({ op: 'put', key: this.#keyOf(run, at), value })
      at += value.byteLength
      if (i < pieces.length - 1 && then.length < piecesPerTxn && at - from < maxPieceBytes) continue
      if (from === 0 && i === pieces.length - 1 && this.#mayDefer(at)) {
        this.#small.set(run, Buffer.concat(pieces))
        this.#unwritten?.set(run, then)
      } else await this.#store.txn({ then })
      then = []
      from = at
    }
  }

  async finish(): Promise<void> {}

  async read(run: string, position: number, length: number): Promise<Uint8Array> {
    const small = this.#small.get(run)
    // Return a copy, because decoded values may be views that the user changes.
    if (small !== undefined) return Buffer.from(small.subarray(position, position + length))
    const range = { key: this.#keyOf(run, position), end: this.#keyOf(run, position + length) }
    const { kvs } = await readWholeRange(this.#store, range, {})
    const bytes = Buffer.concat(kvs.map(({ value }) => value))
    if (bytes.length === length) return bytes
    const message = `the stream job's checkpoint data at ${this.#prefix}${run} is missing from the store`
    throw refusal('not-found', message)
  }

  list(): Promise<string[]> {
    return storedNames(this.#store, this.#prefix, {})
  }

  async remove(run: string): Promise<void> {
    await this.#store.txn({ then: [this.#removal(run)] })
  }

  async clear(): Promise<void> {
    for (const run of await this.list()) await this.remove(run)
  }

  async close(): Promise<void> {}

  joinCheckpoint(obsolete: readonly string[]): { operations: Operation[]; left: string[] } {
    const unwritten = this.#unwritten ?? new Map<string, Operation[]>()
    this.#unwritten = new Map()
    const removals: Operation[] = []
    const left: string[] = []
    for (const run of obsolete) {
      if (!this.#small.delete(run)) left.push(run)
      else if (!unwritten.delete(run)) removals.push(this.#removal(run))
    }
    return { operations: [...unwritten.values(), removals].flat(), left }
  }

  #mayDefer(bytes: number): boolean {
    const { maxBytes, maxUnwritten, max } = smallRuns
    if (this.#unwritten === undefined) return false
    return bytes <= maxBytes && this.#unwritten.size < maxUnwritten && this.#small.size < max
  }

  #removal(run: string): Operation {
    return { op: 'delete', ...prefixRange(`${this.#prefix}${run}/`) }
  }

  #keyOf(run: string, position: number): string {
    return `${this.#prefix}${run}/${position.toString(16).padStart(11, '0')}`
  }
}
