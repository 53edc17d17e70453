import { type ByteString, bytesFromText, prefixRange } from '../base/bytes.ts'
import type { Operation, Store, TxnRequest } from '../contracts/store.ts'
import { deleteKey, putJson } from './key-operations.ts'

const digits = 16
const pageSize = 60

/**
 * Stores JSON records that expire, such as results. An index orders them by expiry time, so a sweep reads only those
 * that are due. Unlike a lease, this costs no extra round trip.
 */
export class Expiry {
  readonly #records: ByteString
  readonly #index: ByteString

  /** Takes the key prefixes of the records and of their index. */
  constructor(records: ByteString, index: ByteString) {
    this.#records = records
    this.#index = index
  }

  /** Returns the operations that store a record until this wall time. */
  put(id: string, record: object, untilMs: number): Operation[] {
    const until = sortable(untilMs)
    return [putJson(this.#records + id, { until, ...record }), putJson(`${this.#index}${until}/${id}`, 0)]
  }

  /** Removes the records that are due. Processes may sweep concurrently. `prepare` first gets each batch of ids. */
  async sweep(
    store: Store,
    nowMs: number,
    signal: AbortSignal,
    prepare?: (ids: readonly string[]) => Promise<void>,
  ): Promise<void> {
    const due = { key: this.#index, end: this.#index + sortable(nowMs), limit: pageSize, skipCount: true }
    for (;;) {
      const entries = (await store.range(due, { signal })).kvs.map(({ key }) => key)
      if (entries.length === 0) return
      if (prepare !== undefined) await prepare(entries.map((key) => this.#idIn(key)))
      if ((await store.txn(this.#removal(entries, nowMs), { signal })).succeeded) continue
      for (const entry of entries)
        await store.txn({ ...this.#removal([entry], nowMs), else: [deleteKey(entry)] }, { signal })
    }
  }

  /** The wall time after which the first record is due, or infinity if there is none. */
  async firstDueMs(store: Store, signal: AbortSignal): Promise<number> {
    const [first] = (
      await store.range({ ...prefixRange(this.#index), limit: 1, skipCount: true }, { signal })
    ).kvs
    return first === undefined ? Infinity : Number.parseInt(first.key.slice(this.#index.length), 10)
  }

  #idIn(entry: ByteString): string {
    return entry.slice(this.#index.length + digits + 1)
  }

  /** A record's JSON begins with its expiry time, so a comparison protects one that was rewritten with a later time. */
  #removal(entries: readonly ByteString[], nowMs: number): TxnRequest {
    const records = new Set(entries.map((key) => this.#records + this.#idIn(key)))
    const value = bytesFromText(`{"until":"${sortable(nowMs)}`)
    return {
      compare: [...records].map((key) => ({ target: 'value', key, op: '<', value })),
      then: [...entries, ...records].map(deleteKey),
    }
  }
}

/** A wall time as text that sorts like the number. */
export function sortable(wallMs: number): string {
  return String(Math.ceil(Math.min(wallMs, Number.MAX_SAFE_INTEGER))).padStart(digits, '0')
}
