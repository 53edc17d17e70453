import { refusal } from '../../../core/contracts/errors.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { countedBytes, versionBytes } from '../../../core/model/store-size.ts'
import type { TxnMutation } from '../../../core/model/txn.ts'
import { Reserve } from '../../../cluster/store/reserve.ts'
import type { StoreHost } from '../../../cluster/store/store-host.ts'

interface ShardContent {
  /** Group 1, whose quota and reserve apply to each shard. */
  home(): StoreHost
  size(): { readonly keys: number; readonly bytes: number }
  get(key: string): KeyValue | undefined
}

/** Keeps the writes of clients to one shard within the quota. Moves between shards and repairs are never refused. */
export class ShardQuota {
  readonly #shard: ShardContent
  readonly #reserve: Reserve
  #bytesInFlight = 0
  #refusedFor: string | undefined

  constructor(shard: ShardContent) {
    this.#shard = shard
    this.#reserve = new Reserve(
      (key) => shard.get(key),
      (txn) => shard.home().reserveShare(txn),
    )
  }

  refuseGrowth(reason: string | undefined): void {
    this.#refusedFor = reason
    if (reason === undefined) this.#reserve.diskRecovered()
  }

  /** Throws `no-space`. Returns the bytes to {@link release} once the transaction is answered. */
  admit(txn: TxnMutation): number {
    let added = 0
    for (const each of [...txn.then, ...txn.else]) if (each.op === 'put') added += versionBytes(each)
    if (added === 0) return 0
    const bytes = countedBytes(this.#shard.size())
    const quotaBytes = this.#shard.home().memoryQuotaBytes
    const reason = this.#refusedFor
    if (reason !== undefined && !this.#reserve.admitsOnLowDisk(txn, added)) throw refusal('no-space', reason)
    const inFlight = this.#bytesInFlight + added
    if (bytes + inFlight > quotaBytes && !this.#reserve.admits(txn, bytes, inFlight, quotaBytes)) {
      const message = `the shard has ${bytes} bytes, and its quota is ${quotaBytes}: delete keys, split the shard, or raise the quota`
      throw refusal('no-space', message, { bytes, quotaBytes })
    }
    this.#bytesInFlight = inFlight
    return added
  }

  release(bytes: number): void {
    this.#bytesInFlight -= bytes
  }
}
