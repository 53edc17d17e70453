import { type ByteString, prefixRange, type KeySpan } from '../../core/base/bytes.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { decodeLockEntry, type LockEntry } from '../locks/lock-entry.ts'
import { keySegment } from '../../core/block/names.ts'

/**
 * Each holder or waiter of the semaphore NAME has one key on its lease, `/althing/semaphores/NAME/ID`, as with locks.
 * An operator's limit is stored in `/althing/semaphores/NAME/limit`, until an operator removes it.
 */
export const semaphoresPrefix: ByteString = '/althing/semaphores/'
const auditPrefix: ByteString = '/althing/audit/semaphores/'
const limitSegment = 'limit'

export interface PermitEntry extends LockEntry {
  readonly permits: number
  /** The limit that the caller passed, if any. */
  readonly limit?: number
}

/** The limit that an operator has set. */
export interface LimitEntry {
  readonly limit: number
  readonly by: string
  readonly atMs: number
}

export function semaphoreRange(name: string): KeySpan {
  return prefixRange(`${semaphoresPrefix}${keySegment('name', name)}/`)
}

export function limitKey(name: string): ByteString {
  return semaphoreRange(name).key + limitSegment
}

export function isLimitKey(key: ByteString): boolean {
  return key.endsWith(`/${limitSegment}`)
}

export function semaphoreAuditRange(name: string): KeySpan {
  return prefixRange(`${auditPrefix}${keySegment('name', name)}/`)
}

export function limitAuditKey(name: string, id: string): ByteString {
  return `${semaphoreAuditRange(name).key}limit/${id}`
}

/** Decodes the value of a holder or waiter. A malformed one counts as a holder of one permit. */
export function permitEntry(kv: KeyValue): PermitEntry {
  const entry = decodeLockEntry(kv.value) as (LockEntry & Partial<PermitEntry>) | undefined
  if (entry === undefined) return { ttlMs: 0, queuedAtMs: 0, heldSinceMs: 0, permits: 1 }
  const { permits } = entry
  return {
    ...entry,
    permits: permits !== undefined && Number.isInteger(permits) && permits > 0 ? permits : 1,
  }
}

export function decodeLimit(value: Uint8Array): LimitEntry | undefined {
  const entry = objectFromBytes<LimitEntry>(value)
  return Number.isInteger(entry?.limit) ? (entry as LimitEntry) : undefined
}
