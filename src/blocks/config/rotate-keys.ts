import type { ByteString } from '../../core/base/bytes.ts'
import { jsonBytes } from '../../core/base/json-bytes.ts'
import { mapValues } from '../../core/base/map-values.ts'
import { isAsRead } from '../../core/block/key-operations.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import {
  type ConfigRecord,
  currentKey,
  decodeHistoryEntry,
  decodeRecord,
  historyRange,
  type StoredValues,
  type StoredVersion,
} from './config-record.ts'
import type { SecretBox } from './secret-box.ts'

export interface Rotation {
  /** The number of secrets re-encrypted, including those in the history. */
  readonly resealed: number
  /** The number of secrets that already used the current key. */
  readonly unchanged: number
}

const maxAttempts = 20

// Re-encrypts all secrets of a scope and its history with the first master key and new data keys. Versions keep their
// numbers. Rejects with `not-found` or `corrupt` if a secret cannot be decrypted.
export async function rotateScope(
  store: Store,
  box: SecretBox,
  scope: string,
  options?: CallOptions,
): Promise<Rotation> {
  const count = { resealed: 0, unchanged: 0 }
  const reseal = (values: StoredValues, instance?: string): StoredValues =>
    mapValues(values, (stored, key) => {
      if ('value' in stored) return stored
      if (stored.secret.key === box.sealsWith) {
        count.unchanged++
        return stored
      }
      count.resealed++
      const place = { scope, instance, key }
      return { secret: box.seal(place, box.open(place, stored.secret)) }
    })
  const resealVersion = (version: StoredVersion): StoredVersion => {
    const instances = mapValues(version.instances, reseal)
    return { ...version, values: reseal(version.values), instances }
  }
  const resealRecord = (record: ConfigRecord): ConfigRecord => ({
    ...record,
    stable: resealVersion(record.stable),
    staged: record.staged && { ...record.staged, version: resealVersion(record.staged.version) },
  })

  await rewrite(store, currentKey(scope), (key, value) => resealRecord(decodeRecord(key, value)), options)
  const { kvs } = await readWholeRange(store, { ...historyRange(scope), keysOnly: true }, options)
  for (const kv of kvs)
    await rewrite(store, kv.key, (key, value) => resealVersion(decodeHistoryEntry(key, value)), options)
  return count
}

async function rewrite(
  store: Store,
  key: ByteString,
  change: (key: ByteString, value: Uint8Array) => object,
  options?: CallOptions,
): Promise<void> {
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    const [kv] = (await store.range({ key }, options)).kvs
    if (kv === undefined) return
    const value = jsonBytes(change(key, kv.value))
    if (Buffer.from(kv.value).equals(value)) return
    const compare = [isAsRead(key, kv)]
    const reply = await store.txn({ compare, then: [{ op: 'put', key, value }] }, options)
    if (reply.succeeded) return
  }
  throw refusal(
    'conflict',
    `could not re-encrypt ${key}: all ${maxAttempts} attempts conflicted with other writers; try again`,
  )
}
