import {
  isBlockKey,
  type ReserveShare,
  reserveShares,
  reserveSize,
} from '../../core/contracts/store-reserve.ts'
import type { KeyValue, Operation } from '../../core/contracts/store.ts'
import { versionBytes } from '../../core/model/store-size.ts'
import type { TxnMutation } from '../../core/model/txn.ts'

/** The write budget on a low disk: a small part of the 256 MiB that are still free. */
const lowDiskBytes = 32 * 1024 * 1024

type Lookup = (key: string) => KeyValue | undefined

/**
 * Decides which transactions may write to a full store. A reserve beyond the quota lets work in flight finish. Each
 * transaction may use a share of it, by what it does: see `reserveShares` in `store-reserve.ts`.
 */
export class Reserve {
  readonly #currentValueOf: Lookup
  readonly #shareOf: ReserveShare
  #quotaBytes = 0
  /** Where the reserve begins: at the quota, unless the store was far above it, as after the quota was lowered. */
  #floorBytes = 0
  #lowDiskBytesLeft = lowDiskBytes

  constructor(get: Lookup, shareOf: ReserveShare) {
    this.#shareOf = shareOf
    this.#currentValueOf = get
  }

  /** Whether a transaction may go beyond the quota. `addedBytes` counts it and the others in flight. */
  admits(txn: TxnMutation, usedBytes: number, addedBytes: number, quotaBytes: number): boolean {
    const reserveBytes = Math.max(reserveSize.minBytes, reserveSize.share * quotaBytes)
    if (quotaBytes !== this.#quotaBytes) {
      this.#quotaBytes = quotaBytes
      this.#floorBytes = usedBytes > quotaBytes + reserveBytes ? usedBytes : quotaBytes
    }
    this.#floorBytes = Math.max(quotaBytes, Math.min(this.#floorBytes, usedBytes))
    const share = this.#shareOf(txn)
    if (share > 0 && usedBytes + addedBytes <= this.#floorBytes + share * reserveBytes) return true
    return share !== reserveShares.start && this.#shrinks(txn)
  }

  /** On a low disk, every write lengthens the log. So no new work starts, and running work has a fixed budget. */
  admitsOnLowDisk(txn: TxnMutation, dataBytes: number): boolean {
    if (this.#shrinks(txn)) return true
    if (this.#shareOf(txn) < reserveShares.finish || dataBytes > this.#lowDiskBytesLeft) return false
    this.#lowDiskBytesLeft -= dataBytes
    return true
  }

  diskRecovered(): void {
    this.#lowDiskBytesLeft = lowDiskBytes
  }

  /** Whether a block's transaction deletes more bytes than it puts. */
  #shrinks(txn: TxnMutation): boolean {
    if (txn.else.some(isPut) || !txn.then.some(({ op }) => op === 'delete')) return false
    const puts = txn.then.filter(isPut)
    if (!puts.every(({ key }) => isBlockKey(key))) return false
    let growth = puts.reduce((sum, put) => sum + versionBytes(put), 0)
    const deletes = txn.then.filter((operation) => operation.op === 'delete' && operation.end === undefined)
    for (const key of new Set([...puts, ...deletes].map((operation) => operation.key))) {
      const kv = this.#currentValueOf(key)
      if (kv !== undefined) growth -= versionBytes(kv)
    }
    return growth < 0
  }
}

function isPut(operation: Operation): operation is Extract<Operation, { op: 'put' }> {
  return operation.op === 'put'
}
