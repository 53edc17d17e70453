import { prefixRange, type ByteString, type KeySpan } from '../../core/base/bytes.ts'
import { objectFromBytes, jsonBytes } from '../../core/base/json-bytes.ts'
import { keySegment } from '../../core/block/names.ts'

/**
 * Each holder or waiter of the lock NAME has one key on its lease: `/althing/locks/NAME/ID`, or `NAME/r-ID` for a
 * reader. They are served in the order of their keys' create revisions, which are also their fencing tokens.
 */
export const locksPrefix: ByteString = '/althing/locks/'
const auditPrefix: ByteString = '/althing/audit/locks/'

export interface LockEntry {
  readonly owner?: string
  readonly note?: string
  readonly traceId?: string
  /** The name of the process. It is set only while the call is traced. */
  readonly program?: string
  readonly ttlMs: number
  readonly queuedAtMs: number
  readonly heldSinceMs?: number
  /** Set by an operator, just before the key is deleted. */
  readonly forced?: { readonly by: string; readonly reason: string }
}

export function lockQueueRange(name: string): KeySpan {
  return prefixRange(`${locksPrefix}${keySegment('name', name)}/`)
}

export function lockAuditRange(name: string): KeySpan {
  return prefixRange(`${auditPrefix}${keySegment('name', name)}/`)
}

export function encodeLockEntry(entry: LockEntry): Uint8Array {
  return jsonBytes(entry)
}

/** Returns `undefined` for a value that is not a lock entry. */
export function decodeLockEntry(value: Uint8Array): LockEntry | undefined {
  const entry = objectFromBytes<LockEntry>(value)
  const isEntry = typeof entry?.ttlMs === 'number' && typeof entry.queuedAtMs === 'number'
  return isEntry ? (entry as LockEntry) : undefined
}
