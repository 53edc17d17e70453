import {
  isBlockKey,
  type ReserveShare,
  reserveShares,
  reserveSize,
} from '../../core/contracts/store-reserve.ts'
import type { KeyValue, Operation } from '../../core/contracts/store.ts'
import { versionBytes } from '../../core/model/store-size.ts'
import type { TxnMutation } from '../../core/model/txn.ts'

/** A small part of the 256 MiB that are free when a disk counts as almost full. */
const lowDiskBytes = 32 * 1024 * 1024

type Lookup = (key: string) => KeyValue | undefined

/** Admits transactions to the reserve of a full store or shard; see `store-reserve.ts`. */
export class Reserve {
  readonly #get: Lookup
  readonly #shareOf: ReserveShare
  #quotaBytes = 0
  /** Where the reserve begins: at the quota, unless the store was found far above it, as after lowering the quota. */
  #floorBytes = 0
  #lowDiskBytesLeft = lowDiskBytes

  constructor(get: Lookup, shareOf: ReserveShare) {
    this.#shareOf = shareOf
    this.#get = get
  }

  /** `addedBytes`: this transaction and those in flight. */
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

  /** Every write lengthens the log, so no work starts, and the rest has a fixed budget. */
  admitsOnLowDisk(txn: TxnMutation, dataBytes: number): boolean {
    if (this.#shrinks(txn)) return true
    if (this.#shareOf(txn) < reserveShares.finish || dataBytes > this.#lowDiskBytesLeft) return false
    this.#lowDiskBytesLeft -= dataBytes
    return true
  }

  diskRecovered(): void {
    this.#lowDiskBytesLeft = lowDiskBytes
  }

  /** A block deletes more than it puts. */
  #shrinks(txn: TxnMutation): boolean {
    if (txn.else.some(isPut) || !txn.then.some(({ op }) => op === 'delete')) return false
    const puts = txn.then.filter(isPut)
    if (!puts.every(({ key }) => isBlockKey(key))) return false
    let growth = puts.reduce((sum, put) => sum + versionBytes(put), 0)
    const deletes = txn.then.filter((each) => each.op === 'delete' && each.end === undefined)
    for (const key of new Set([...puts, ...deletes].map((each) => each.key))) {
      const kv = this.#get(key)
      if (kv !== undefined) growth -= versionBytes(kv)
    }
    return growth < 0
  }
}

function isPut(operation: Operation): operation is Extract<Operation, { op: 'put' }> {
  return operation.op === 'put'
}
