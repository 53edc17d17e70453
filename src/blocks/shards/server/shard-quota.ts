import { refusal } from '../../../core/contracts/errors.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { countedBytes, versionBytes } from '../../../core/model/store-size.ts'
import type { TxnMutation } from '../../../core/model/txn.ts'
import { Reserve } from '../../../cluster/store/reserve.ts'
import type { StoreHost } from '../../../cluster/store/store-host.ts'

interface ShardContent {
  /** Group 1, whose quota and reserve apply to each shard. */
  defaultStore(): StoreHost
  size(): { readonly keys: number; readonly bytes: number }
  get(key: string): KeyValue | undefined
}

/** Keeps client writes to one shard within the quota. Transfers between shards and repairs are never rejected. */
export class ShardQuota {
  readonly #shard: ShardContent
  readonly #reserve: Reserve
  #bytesInFlight = 0
  #refusalReason: string | undefined

  constructor(shard: ShardContent) {
    this.#shard = shard
    this.#reserve = new Reserve(
      (key) => shard.get(key),
      (txn) => shard.defaultStore().reserveShare(txn),
    )
  }

  refuseGrowth(reason: string | undefined): void {
    this.#refusalReason = reason
    if (reason === undefined) this.#reserve.diskRecovered()
  }

  /** Admits a transaction or throws `no-space`. Returns the bytes to {@link release} once it is answered. */
  admit(txn: TxnMutation): number {
    let addedBytes = 0
    for (const operation of [...txn.then, ...txn.else])
      if (operation.op === 'put') addedBytes += versionBytes(operation)
    if (addedBytes === 0) return 0
    const bytes = countedBytes(this.#shard.size())
    const quotaBytes = this.#shard.defaultStore().memoryQuotaBytes
    const reason = this.#refusalReason
    if (reason !== undefined && !this.#reserve.admitsOnLowDisk(txn, addedBytes))
      throw refusal('no-space', reason)
    const inFlight = this.#bytesInFlight + addedBytes
    if (bytes + inFlight > quotaBytes && !this.#reserve.admits(txn, bytes, inFlight, quotaBytes)) {
      const message = `the shard has ${bytes} bytes, and its quota is ${quotaBytes}: delete keys, split the shard, or raise the quota`
      throw refusal('no-space', message, { bytes, quotaBytes })
    }
    this.#bytesInFlight = inFlight
    return addedBytes
  }

  release(bytes: number): void {
    this.#bytesInFlight -= bytes
  }
}
