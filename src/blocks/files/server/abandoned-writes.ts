import { prefixRange } from '../../../core/base/bytes.ts'
import { deleteKey, writtenAt } from '../../../core/block/key-operations.ts'
import type { Operation } from '../../../core/contracts/store.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import type { SystemStore } from '../../../cluster/node/system-store.ts'
import { type BlockCatalog, jsonOf } from './block-catalog.ts'
import { blobKeys, contentIdForm, type OpenRecord } from './block-record.ts'

const hourMs = 3_600_000
/** A write is ended after this long without a heartbeat. It sends one with each block, and every ten minutes. */
export const abandonedAfterMs = hourMs
const maxUploadAgeMs = 7 * 24 * hourMs
const maxFenceAgeMs = 24 * hourMs

/** The operations that delete a write or an upload that did not become a blob. */
export function endOfWrite(content: string): Operation[] {
  return [
    { op: 'delete', key: blobKeys.open(content) },
    { op: 'delete', ...prefixRange(blobKeys.parts(content)) },
    { op: 'delete', ...prefixRange(blobKeys.block(content)) },
  ]
}

// Runs on the leader, and deletes what dead clients have left: the keys of open blob writes and of backups' holds,
// and also old fencing tokens. It measures with its own clock how long each key has been unchanged.
export class AbandonedWrites {
  readonly #clock: Clock
  /** When each key was first seen at its current revision, by revision and key. */
  #sinceMs = new Map<string, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async end(catalog: BlockCatalog, system: SystemStore): Promise<void> {
    const nowMs = this.#clock.monotonicMs()
    const before = this.#sinceMs
    this.#sinceMs = new Map()
    const prefixes = [blobKeys.open(''), blobKeys.hold(''), blobKeys.fence('')]
    for (const kv of prefixes.flatMap((prefix) => catalog.under(prefix))) {
      const { key, modRevision } = kv
      const sinceMs = before.get(`${modRevision} ${key}`) ?? nowMs
      this.#sinceMs.set(`${modRevision} ${key}`, sinceMs)
      const content = key.slice(blobKeys.open('').length)
      const isWrite = key === blobKeys.open(content) && contentIdForm.test(content)
      if (nowMs - sinceMs < (key.startsWith(blobKeys.fence('')) ? maxFenceAgeMs : abandonedAfterMs)) continue
      const { isUpload = false, startedMs = 0 } = (jsonOf(kv) ?? {}) as Partial<OpenRecord>
      if (isUpload && this.#clock.wallMs() - startedMs < maxUploadAgeMs) continue
      await system.transact([writtenAt(key, modRevision)], isWrite ? endOfWrite(content) : [deleteKey(key)])
    }
  }
}
