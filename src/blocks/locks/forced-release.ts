import { type ByteString, type KeySpan } from '../../core/base/bytes.ts'
import { objectFromBytes, jsonBytes } from '../../core/base/json-bytes.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import { AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { KeyValue, Store } from '../../core/contracts/store.ts'
import { fenceCompare } from '../../core/block/fencing.ts'
import { shortText } from '../../core/block/names.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { decodeLockEntry, encodeLockEntry } from './lock-entry.ts'
import type { Party } from './party.ts'

/** The record of a forced release. Kept for 30 days. */
export interface ForcedRelease<P extends Party = Party> {
  readonly name: string
  /** The fencing token. */
  readonly token: number
  readonly by: string
  readonly reason: string
  /** When the change was made, in Unix milliseconds. */
  readonly atMs: number
  readonly holder: P
}

export interface ForceReleaseOptions {
  /** The operator's name, for the audit record. */
  readonly by: string
  /** The reason, for the audit record. */
  readonly reason: string
  /** Releases only the holder with this fencing token. It is required if there are several holders. */
  readonly token?: number
}

/** The lock or semaphore from which a holder is to be removed. */
export interface ForcedName<P extends Party> {
  readonly name: string
  /** Its name in messages, such as `lock "orders"`. */
  readonly what: string
  readonly holders: readonly KeyValue[]
  readonly partyOf: (kv: KeyValue) => P
  readonly auditKey: (token: number) => ByteString
}

export const auditKeptMs = 30 * 86_400_000

/**
 * Removes one holder of a lock or semaphore. One transaction writes the audit record and marks the holder's key. A
 * holder that watches its key gives up on seeing the mark, before its successor starts. A second transaction deletes
 * the key.
 */
export async function releaseByForce<P extends Party>(
  { store, world }: StoreParts,
  target: ForcedName<P>,
  options: ForceReleaseOptions,
): Promise<ForcedRelease<P>> {
  const { by, reason } = options
  const holder = chosenHolder(target, options.token)
  const token = holder.createRevision
  const atMs = world.clock.wallMs()
  const record = { name: target.name, token, by, reason, atMs, holder: target.partyOf(holder) }
  const entry = decodeLockEntry(holder.value) ?? { ttlMs: 0, queuedAtMs: 0 }
  const markedEntry = encodeLockEntry({ ...entry, forced: { by, reason } })
  const audit = await store.grantLease({ ttlMs: auditKeptMs })
  const value = jsonBytes(record)
  const reply = await store.txn({
    compare: [fenceCompare({ key: holder.key, token })],
    then: [
      { op: 'put', key: holder.key, value: markedEntry, lease: 'keep' },
      { op: 'put', key: target.auditKey(token), value, lease: audit.lease },
    ],
  })
  if (!reply.succeeded) {
    await store.revokeLease(audit.lease)
    throw holderChanged(target, token)
  }
  await store.txn({ then: [{ op: 'delete', key: holder.key }] })
  world.logger.log('warn', 'a lock or permit was released by force', { what: target.what, token, by, reason })
  return record
}

/** Reads the audit records in a range, in key order. */
export async function recordsIn<T>(store: Store, range: KeySpan): Promise<readonly T[]> {
  const { kvs } = await readWholeRange(store, range)
  return kvs.flatMap(({ value }) => (objectFromBytes(value) as T | undefined) ?? [])
}

export function requiredText(field: string, text: string): string {
  const checked = shortText(field, text, 512)
  if (checked === undefined || checked.length === 0) throw invalidArgument(field, text, 'a string')
  return checked
}

function chosenHolder<P extends Party>(target: ForcedName<P>, token: number | undefined): KeyValue {
  const [first, ...others] = target.holders
  if (token === undefined) {
    if (first !== undefined && others.length === 0) return first
    const tokens = target.holders.map(({ createRevision }) => createRevision)
    const shown = tokens.length > 5 ? `${tokens.slice(0, 5).join(', ')}, ...` : tokens.join(', ')
    throw invalidArgument('token', token, `the token of one of the ${tokens.length} holders (${shown})`)
  }
  const chosen = target.holders.find(({ createRevision }) => createRevision === token)
  if (chosen === undefined) throw holderChanged(target, token)
  return chosen
}

function holderChanged<P extends Party>({ name, what }: ForcedName<P>, token: number): AlthingError {
  return refusal('conflict', `${what} is not held with token ${token} any more`, { name, token })
}
