import { prefixRange } from '../../../core/base/bytes.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { Operation, Store } from '../../../core/contracts/store.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { storedNames } from '../../../core/messages/stored-names.ts'
import { pieceBytesMax, type Shelf } from './shelf.ts'

const piecesPerTxn = 100

/** Each piece is a key: `PREFIX/RUN/POSITION`. */
export class StoreShelf implements Shelf {
  readonly #store: Store
  readonly #prefix: string

  constructor(store: Store, prefix: string) {
    this.#store = store
    this.#prefix = prefix
  }

  async write(run: string, position: number, pieces: readonly Uint8Array[]): Promise<void> {
    let then: Operation[] = []
    let from = position
    let at = position
    for (const [i, value] of pieces.entries()) {
      then.push({ op: 'put', key: this.#keyOf(run, at), value })
      at += value.byteLength
      if (i < pieces.length - 1 && then.length < piecesPerTxn && at - from < pieceBytesMax) continue
      await this.#store.txn({ then })
      then = []
      from = at
    }
  }

  async finish(): Promise<void> {}

  async read(run: string, position: number, length: number): Promise<Uint8Array> {
    const range = { key: this.#keyOf(run, position), end: this.#keyOf(run, position + length) }
    const { kvs } = await readWholeRange(this.#store, range, {})
    const bytes = Buffer.concat(kvs.map(({ value }) => value))
    if (bytes.length === length) return bytes
    throw refusal(
      'not-found',
      `the stream job's checkpoint data at ${this.#prefix}${run} is missing from the store`,
    )
  }

  list(): Promise<string[]> {
    return storedNames(this.#store, this.#prefix, {})
  }

  async remove(run: string): Promise<void> {
    await this.#store.txn({ then: [{ op: 'delete', ...prefixRange(`${this.#prefix}${run}/`) }] })
  }

  async clear(): Promise<void> {
    for (const run of await this.list()) await this.remove(run)
  }

  async close(): Promise<void> {}

  #keyOf(run: string, position: number): string {
    return `${this.#prefix}${run}/${position.toString(16).padStart(11, '0')}`
  }
}
