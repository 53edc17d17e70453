import { prefixRange, type ByteString, type KeySpan } from '../../core/base/bytes.ts'
import { objectFromBytes, jsonBytes } from '../../core/base/json-bytes.ts'
import { keySegment } from '../../core/block/names.ts'

/**
 * The keys of locks. A party of lock NAME has one key `/althing/locks/NAME/ID` (`NAME/r-ID` to read), which hangs on its lease; the parties are served in the order
 * of the create revisions of their keys, and that revision is the fencing token.
 */
export const locksPrefix: ByteString = '/althing/locks/'
const auditPrefix: ByteString = '/althing/audit/locks/'

export interface LockEntry {
  readonly owner?: string
  readonly note?: string
  readonly traceId?: string
  /** Which process it is, while it is traced. */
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

/** Undefined when the value is not what this package writes. */
export function decodeLockEntry(value: Uint8Array): LockEntry | undefined {
  const entry = objectFromBytes<LockEntry>(value)
  const isEntry = typeof entry?.ttlMs === 'number' && typeof entry.queuedAtMs === 'number'
  return isEntry ? (entry as LockEntry) : undefined
}
