// Copies actors' partitions to another store ("home") while they are served. It scans their keys, and then copies the
// changes since. Last, it removes their fence keys, which stops writes, and copies the remaining changes.
import { byteStringFromText, prefixRange } from '../../../core/base/bytes.ts'
import { deleteKey, putJson } from '../../../core/block/key-operations.ts'
import { ifError, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { KeyValue, LeaseId, Operation, Watch } from '../../../core/contracts/store.ts'
import { pollUntil } from '../../../core/contracts/waiting.ts'
import type { Layout } from '../actor-listing.ts'
import { retryBriefly, type MoverContext, type MoverLink } from './mover-link.ts'
import { type PartitionKeys, partitionKeys } from './partition-keys.ts'

export interface CopyOptions {
  readonly layout: Layout
  readonly partitions: readonly number[]
  readonly source: MoverLink
  readonly target: MoverLink
  copied(keys: number): void
}

/** Writes are stopped once a round of catching up has at most `keys` changes, gains nothing, or is the last. */
const catchUp = { keys: 256, rounds: 8 }
const maxPendingBytes = 256 * 1024 * 1024
const flushBytes = maxPendingBytes / 8
const watchTimeoutMs = 10_000

export class PartitionCopy {
  readonly #context: MoverContext
  readonly #options: CopyOptions
  readonly #keys: PartitionKeys
  /** The revision that each watch has reached. */
  readonly #watches = new Map<Watch, number>()
  /** The target's lease for each lease of the source, or `undefined` if that has expired. */
  readonly #leases = new Map<LeaseId, LeaseId | undefined>()
  #changes = new Map<string, KeyValue | undefined>()
  #pendingBytes = 0
  #failure: unknown

  constructor(context: MoverContext, options: CopyOptions) {
    this.#context = context
    this.#options = options
    this.#keys = partitionKeys(options.layout, options.partitions)
  }

  /** Resolves when both homes hold the same data, and neither serves it. */
  async run(): Promise<void> {
    const { source, target, layout, partitions } = this.#options
    await purge(target, this.#keys)
    const fromRevision = (await source.txn([])) + 1
    try {
      for (const prefix of [layout.keys.root, byteStringFromText(layout.prefix)])
        void this.#follow(source.store.watch({ ...prefixRange(prefix), fromRevision }))
      for (const span of this.#keys.spans)
        for await (const kvs of source.pages(span)) {
          await this.#write(kvs.filter(({ key }) => this.#keys.has(key)).map((kv) => [kv.key, kv]))
          if (this.#changes.size > catchUp.keys || this.#pendingBytes > flushBytes) await this.#flush()
        }
      for (let round = 0, previousCount = Infinity; round < catchUp.rounds; round++) {
        const count = await this.#catchUp([])
        if (count <= catchUp.keys || count >= previousCount) break
        previousCount = count
      }
      await this.#catchUp(partitions.map((partition) => deleteKey(layout.keys.fence(partition))))
    } finally {
      for (const watch of this.#watches.keys()) watch.close()
    }
  }

  /** Collects the source's changes during the copy. Fails the copy if the watch or the backlog falls behind. */
  async #follow(watch: Watch): Promise<void> {
    this.#watches.set(watch, 0)
    try {
      for await (const batch of watch) {
        if (batch.kind === 'resync' || this.#pendingBytes > maxPendingBytes) throw fellBehind()
        if (batch.kind !== 'events') continue
        for (const event of batch.events) {
          const [key, kv] = event.type === 'put' ? [event.kv.key, event.kv] : [event.key, undefined]
          if (!this.#keys.has(key)) continue
          this.#changes.set(key, kv)
          this.#pendingBytes += key.length + (kv?.value.length ?? 0)
        }
        this.#watches.set(watch, batch.revision)
      }
    } catch (error) {
      this.#failure = error
    }
  }

  /** Writes to the source, and copies all changes up to that write. Returns their number. */
  async #catchUp(operations: readonly Operation[]): Promise<number> {
    const { world, signal } = this.#context
    // Both watches see this write: one its marker key, and the other the stamp key that every `txn` writes.
    const revision = await this.#options.source.txn([putJson(this.#keys.marker, true), ...operations], {
      usesReserve: true,
    })
    const hasCaughtUp = (): boolean =>
      this.#failure !== undefined || Math.min(...this.#watches.values()) >= revision
    if (!(await pollUntil(world, hasCaughtUp, { everyMs: 2, timeoutMs: watchTimeoutMs, signal })))
      throw fellBehind()
    return await this.#flush()
  }

  async #flush(): Promise<number> {
    if (this.#failure !== undefined) throw this.#failure
    const changes = [...this.#changes]
    this.#changes = new Map()
    this.#pendingBytes = 0
    await this.#write(changes)
    return changes.length
  }

  /** Applies changes to the target. If a cached lease has expired there, it tries once more with new ones. */
  async #write(
    changes: readonly (readonly [string, KeyValue | undefined])[],
    isRetry = false,
  ): Promise<void> {
    const operations: Operation[] = []
    for (const [key, kv] of changes) {
      const lease = kv && (kv.lease === 0 ? 0 : await this.#leaseFor(kv.lease))
      operations.push(
        kv === undefined || lease === undefined ? deleteKey(key) : { op: 'put', key, value: kv.value, lease },
      )
    }
    try {
      await this.#options.target.write(operations)
    } catch (error) {
      if (isRetry || !isAlthingError(error, 'lease-not-found')) throw error
      this.#leases.clear()
      return await this.#write(changes, true)
    }
    if (changes.length > 0) this.#options.copied(changes.length)
  }

  /** Copies a lease to the target. Only a renewal reveals its TTL, and extending these leases is harmless. */
  async #leaseFor(lease: LeaseId): Promise<LeaseId | undefined> {
    if (this.#leases.has(lease)) return this.#leases.get(lease)
    const { source, target } = this.#options
    const copy = async (): Promise<LeaseId> => {
      const { ttlMs } = await retryBriefly(this.#context, () => source.store.keepLeaseAlive(lease))
      return (await retryBriefly(this.#context, () => target.store.grantLease({ ttlMs }))).lease
    }
    this.#leases.set(lease, await copy().catch(ifError('lease-not-found')))
    return this.#leases.get(lease)
  }
}

/** Deletes partitions from a home that does not serve them. */
export async function purge(home: MoverLink, keys: PartitionKeys): Promise<void> {
  // Write first, so that no former mover can add keys behind the scan.
  await home.txn([deleteKey(keys.marker)])
  for (const span of keys.spans)
    for await (const kvs of home.pages({ ...span, keysOnly: true }))
      await home.write(kvs.filter(({ key }) => keys.has(key)).map(({ key }) => deleteKey(key)))
}

function fellBehind(): Error {
  const message = "the move could not keep up with the changes in the partitions' home; try again"
  return refusal('overloaded', message)
}
