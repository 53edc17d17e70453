import { InOrder } from '../../core/base/in-order.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { ExclusiveHold } from '../../core/block/exclusive-hold.ts'
import { writtenAt } from '../../core/block/key-operations.ts'
import type { InstanceHealth, ServiceInstance } from './discovery-types.ts'
import { decodeInstanceEntry, encodeInstanceEntry, type InstanceEntry, instanceOf } from './instance-entry.ts'
import { enterRegistry, type RegistryDependencies } from './registry-entry.ts'

const retryMs = 500

/**
 * Keeps the registry entry of this process's instance equal to `wanted`. Change `wanted`, then call `sync`. Writes go
 * one at a time and compare the revision, so one that timed out cannot overwrite a later one. Nothing is written
 * while the key is lost: the next `enter` carries the changes.
 */
export class OwnEntry {
  wanted: InstanceEntry
  readonly #parts: RegistryDependencies
  /** The entry that the store holds. Undefined after a failed write, whose outcome is unknown. */
  #stored: InstanceEntry | undefined
  #healthByCluster: InstanceHealth | undefined
  #hold: ExclusiveHold | undefined
  #revision = 0
  readonly #writes = new InOrder()
  #isRetrying = false

  constructor(parts: RegistryDependencies, entry: InstanceEntry) {
    this.#parts = parts
    this.wanted = entry
  }

  get instance(): ServiceInstance {
    const revisions = { createRevision: this.#hold?.fence.token ?? 0, modRevision: this.#revision }
    return instanceOf(this.#parts.service, this.#parts.id, this.#withHealth(this.wanted), revisions)
  }

  get isHeld(): boolean {
    return this.#hold?.isHeld === true
  }

  /** Creates the key, initially and after each loss. Resolves to a signal that fires when it is lost. */
  async enter(takeOver: boolean): Promise<AbortSignal> {
    const entry = this.wanted
    const formerToken = this.#hold?.fence.token
    this.#hold = await enterRegistry(this.#parts, encodeInstanceEntry(entry), { takeOver, formerToken })
    // A resumed entry keeps its stored value until the next write.
    const isResumed = this.#hold.fence.token === formerToken
    if (!isResumed) this.#revision = this.#hold.fence.token
    this.#stored = isResumed ? undefined : entry
    return this.#hold.lost
  }

  /** Writes `wanted`, unless the store already has it. */
  sync(): Promise<void> {
    return this.#writes.run(() => this.#write())
  }

  /** Retries `sync` in the background, for changes that no caller awaits. Never rejects. */
  async syncUntilDone(signal: AbortSignal): Promise<void> {
    if (this.#isRetrying) return
    this.#isRetrying = true
    const { world, service, id } = this.#parts
    for (let failures = 0; this.#isBehind && !signal.aborted;) {
      try {
        await this.sync()
      } catch (error) {
        const fields = { service, id, error: String(error) }
        if (failures++ === 0)
          world.logger.log(
            'warn',
            'could not write an instance update to the service registry; retrying',
            fields,
          )
        await pause(world, retryMs, signal)
      }
    }
    this.#isRetrying = false
  }

  async leave(): Promise<void> {
    await this.#writes.idle
    await this.#hold?.release()
  }

  get #isBehind(): boolean {
    return this.isHeld && this.#stored !== this.wanted
  }

  async #write(): Promise<void> {
    const hold = this.#hold
    const entry = this.wanted
    if (hold === undefined || !this.#isBehind) return
    const { key } = hold.fence
    this.#stored = undefined
    try {
      // A checking node writes the key too, so its revision is read first. After a conflict, it always is.
      const isCheckedByCluster = entry.check?.by === 'cluster'
      for (let mustRead = isCheckedByCluster; this.#stored === undefined; mustRead = true) {
        const revision = mustRead ? await this.#read(key, isCheckedByCluster) : this.#revision
        const compare = [writtenAt(key, revision)]
        const value = encodeInstanceEntry(this.#withHealth(entry))
        const reply = await hold.txn({ compare, then: [{ op: 'put', key, value, lease: 'keep' }] })
        if (!reply.succeeded || hold !== this.#hold) continue
        this.#revision = reply.revision
        this.#stored = entry
      }
    } catch (error) {
      if (!isAlthingError(error, 'lost') && !isAlthingError(error, 'stale-token')) throw error
    }
  }

  /** Reads the key's revision, and the health that a checking node wrote, which the next write must preserve. */
  async #read(key: string, isCheckedByCluster: boolean): Promise<number> {
    const [kv] = (await this.#parts.store.range({ key })).kvs
    const found = kv === undefined ? undefined : decodeInstanceEntry(kv.value)
    if (found !== undefined && isCheckedByCluster) this.#healthByCluster = found.health
    return kv?.modRevision ?? 0
  }

  #withHealth(entry: InstanceEntry): InstanceEntry {
    return { ...entry, health: this.#healthByCluster ?? entry.health }
  }
}
