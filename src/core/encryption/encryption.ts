// Seals users' values on their way to storage, and opens them on the way back
// (docs/design/security.md#values-are-encrypted-where-they-are-stored).
// A block finds it as `store.encryption`, and calls it where it hands a value to an engine.
//
// A `place` says where a value belongs, such as `key a/b` or `run order/17`. It is the same on every engine, so that
// backups and migrations need no key. A value that is copied to another place does not open.
import { bytesFromText } from '../base/bytes.ts'
import { AlthingError, invalidArgument, isAlthingError, refusal } from '../contracts/errors.ts'
import type { CallOptions } from '../contracts/store.ts'
import type { KeyCheck } from './key-check.ts'
import type { Keyring } from './keyring.ts'
import { bytesHead, bytesParts, isSealedBytes, isSealedText, keyIdOf } from './sealed-forms.ts'
import { maxSummaryBytes, type SealedParts, textHead, textParts } from './sealed-forms.ts'

/** What operators see in place of a value. */
export const placeholder = '[encrypted]'
export const placeholderJson: string = JSON.stringify(placeholder)

/** The error for a call that would show values to an operator who has not asked to reveal them. */
export function notRevealed(subject: string): AlthingError {
  const message = `${subject} needs values that are encrypted; add --reveal, or send the header Althing-Reveal: true`
  return refusal('permission-denied', message)
}

/** The fields of a record that hold users' values, each with what the stored record has in its place. */
export type Placeholders<Record> = { readonly [Field in keyof Record]?: Record[Field] }

/** A record whose fields `sealFields` may have replaced. */
export interface SealedFields {
  /** The sealed text of a JSON object with their values. */
  readonly sealed?: string | undefined
}

export class Encryption {
  /** True for operators who have not asked to reveal values. They read placeholders. */
  readonly isMasked: boolean
  readonly check: KeyCheck
  readonly #keyring: Keyring

  constructor(keyring: Keyring, check: KeyCheck, isMasked = false) {
    this.#keyring = keyring
    this.check = check
    this.isMasked = isMasked
  }

  /** True if this client may write or open sealed values. */
  get hasKeys(): boolean {
    return this.#keyring.ids.length > 0
  }

  /** Whether the `open` calls would return the real values that this key has sealed. */
  canReveal(keyId: string): boolean {
    return !this.isMasked && this.#keyring.has(keyId)
  }

  /** True if values pass unchanged, as in a store that has never had a key. */
  get isIdle(): boolean {
    return !this.hasKeys && this.check.inUse?.size === 0
  }

  /** The same keys, for a client that must not see values. */
  masking(): Encryption {
    return new Encryption(this.#keyring, this.check, true)
  }

  /** Whether the store lists a key. */
  async isInUse(call?: CallOptions): Promise<boolean> {
    await this.ready(call)
    return this.check.inUse?.size !== 0
  }

  /** Await the result before the first of the `seal` calls of a write. It is `undefined` if there is no need to. */
  ready(call?: CallOptions): Promise<void> | undefined {
    return this.check.ready(call)
  }

  /** Whether the `open` calls would return this stored value, or its placeholder. */
  canOpen(stored: Uint8Array | string): boolean {
    const keyId = keyIdOf(stored)
    if (keyId === undefined || this.isMasked || this.#keyring.has(keyId)) return true
    this.check.noteUnknownKey()
    return false
  }

  /**
   * Returns `plain` itself if the store is not encrypted. `summary` gives what operators see in its place.
   * @throws `permission-denied` if the store is encrypted, and this client has no key.
   */
  sealBytes(
    place: string,
    plain: Uint8Array,
    summary?: (plain: Uint8Array) => Uint8Array | undefined,
  ): Uint8Array {
    const keyId = this.check.writingKey()
    if (keyId === undefined) {
      if (!isSealedBytes(plain)) return plain
      throw invalidArgument('value', plain, 'bytes that do not start like those of an encrypted value')
    }
    const shown = summary?.(plain)
    const head = bytesHead(keyId, shown !== undefined && shown.length <= maxSummaryBytes ? shown : undefined)
    return Buffer.concat([head, this.#keyring.seal(keyId, plain, bound(head, place))])
  }

  /** Returns a plain value as it is. Throws `permission-denied` without the key, and `corrupt`. */
  openBytes(place: string, stored: Uint8Array): Uint8Array {
    if (!isSealedBytes(stored)) return stored
    const parts = bytesParts(stored)
    if (!this.isMasked) return this.#open(place, parts)
    return parts.summary.length > 0 ? parts.summary : bytesFromText(placeholderJson)
  }

  /** As `openBytes`, but logs a damaged value, and returns no bytes for it. */
  openOrEmpty(place: string, stored: Uint8Array): Uint8Array {
    try {
      return this.openBytes(place, stored)
    } catch (error) {
      if (!isAlthingError(error, 'corrupt')) throw error
      this.check.logger.log('error', 'ignoring a damaged value', { error: error.message })
      return new Uint8Array()
    }
  }

  /** As `sealBytes`, for JSON text or the empty text. Other text could be taken for a sealed one. */
  sealText(place: string, json: string): string {
    const keyId = this.check.writingKey()
    if (keyId === undefined) return json
    const head = textHead(keyId)
    const box = this.#keyring.seal(keyId, json, head + place)
    return head + box.toString('base64')
  }

  openText(place: string, stored: string): string {
    if (!isSealedText(stored)) return stored
    return this.isMasked ? placeholderJson : this.#open(place, textParts(stored)).toString()
  }

  /**
   * Moves these fields into the field `sealed`, and leaves their placeholders. The rest of the record stays readable,
   * so SQL views and migrations work without a key. The values must survive `JSON.stringify`.
   */
  sealFields<Record extends object>(
    place: string,
    record: Record & SealedFields,
    placeholders: Placeholders<Record>,
  ): Record & SealedFields {
    if (this.isIdle && record.sealed === undefined) return (this.check.writingKey(), record)
    const fields = (Object.keys(placeholders) as (keyof Record)[]).filter(
      (name) => record[name] !== undefined,
    )
    if (record.sealed !== undefined) {
      // An operator has read this record masked. It can go back as long as it has no new value.
      if (fields.every((name) => isSame(record[name], placeholders[name]))) return record
      throw refusal('permission-denied', `this change to ${place} needs the encryption key`)
    }
    if (fields.length === 0) return record
    const values = Object.fromEntries(fields.map((name) => [name, record[name]]))
    const sealed = this.sealText(place, JSON.stringify(values))
    if (!isSealedText(sealed)) return record
    const result = { ...record, sealed }
    for (const name of fields) Object.assign(result, { [name]: placeholders[name] })
    return result
  }

  /** Undoes `sealFields`. A field that an operator has removed since stays absent. Masked, it changes nothing. */
  openFields<Record extends object>(place: string, record: Record & SealedFields): Record & SealedFields {
    if (record.sealed === undefined || this.isMasked) return record
    const { sealed, ...result } = record
    const values = JSON.parse(this.#open(place, textParts(sealed)).toString()) as object
    for (const [name, value] of Object.entries(values))
      if (Reflect.get(result, name) !== undefined) Reflect.set(result, name, value)
    return result as Record
  }

  #open(place: string, { keyId, head, box }: Omit<SealedParts, 'summary'>): Buffer {
    if (!this.#keyring.has(keyId)) throw this.check.unknownKey(keyId, place)
    const plain = this.#keyring.open(keyId, box, bound(head, place))
    if (plain !== undefined) return plain
    throw new AlthingError(
      'corrupt',
      `could not decrypt ${place} with the key "${keyId}": it was changed or moved, or sealed by another key with that id`,
      { details: { key: keyId } },
    )
  }
}

function bound(head: Uint8Array | string, place: string): Uint8Array | string {
  return typeof head === 'string' ? head + place : Buffer.concat([head, Buffer.from(place)])
}

function isSame(first: unknown, second: unknown): boolean {
  return first === second || JSON.stringify(first) === JSON.stringify(second)
}
