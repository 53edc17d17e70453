import type { ByteString } from '../../core/base/bytes.ts'
import { mapValues } from '../../core/base/map-values.ts'
import { isAsRead } from '../../core/block/key-operations.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { CallOptions, KeyValue, Store } from '../../core/contracts/store.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import type { SecretPlace } from './config-document.ts'
import {
  type ConfigRecord,
  currentKey,
  decodeHistoryEntry,
  decodeRecord,
  encodeRecord,
  type HistoryEntry,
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
  const resealer = new Resealer(box, scope)
  const key = currentKey(scope)
  await rewrite(store, key, (value) => encodeRecord(resealer.record(decodeRecord(key, value))), options)
  const { kvs } = await readWholeRange(store, { ...historyRange(scope), keysOnly: true }, options)
  for (const kv of kvs)
    await rewrite(
      store,
      kv.key,
      (value) => encodeRecord(resealer.version(decodeHistoryEntry(kv.key, value))),
      options,
    )
  return resealer.count
}

async function rewrite(
  store: Store,
  key: ByteString,
  change: (value: Uint8Array) => Uint8Array,
  options?: CallOptions,
): Promise<void> {
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    const { kvs } = await store.range({ key }, options)
    const kv: KeyValue | undefined = kvs[0]
    if (kv === undefined) return
    const value = change(kv.value)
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

class Resealer {
  readonly #box: SecretBox
  readonly #scope: string
  #resealed = 0
  #unchanged = 0

  constructor(box: SecretBox, scope: string) {
    this.#box = box
    this.#scope = scope
  }

  get count(): Rotation {
    return { resealed: this.#resealed, unchanged: this.#unchanged }
  }

  record(record: ConfigRecord): ConfigRecord {
    const { stable, staged } = record
    return {
      ...record,
      stable: this.version(stable),
      ...(staged === undefined ? {} : { staged: { ...staged, version: this.version(staged.version) } }),
    }
  }

  version<Version extends StoredVersion | HistoryEntry>(version: Version): Version {
    const instances = mapValues(version.instances, (values, instance) =>
      this.#values(values, { scope: this.#scope, instance }),
    )
    return { ...version, values: this.#values(version.values, { scope: this.#scope }), instances }
  }

  #values(values: StoredValues, place: Omit<SecretPlace, 'key'>): StoredValues {
    return mapValues(values, (stored, key) => {
      if ('value' in stored) return stored
      if (stored.secret.key === this.#box.sealsWith) {
        this.#unchanged += 1
        return stored
      }
      this.#resealed += 1
      const at = { ...place, key }
      return { secret: this.#box.seal(at, this.#box.open(at, stored.secret)) }
    })
  }
}
