import { objectFromBytes, jsonBytes } from '../../core/base/json-bytes.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import { migrationKey } from '../../core/contracts/seals.ts'
import { type KeyRange, type Compare } from '../../core/contracts/store.ts'
import type { ByteString } from '../../core/base/bytes.ts'

/** The key under which a migration records its progress, the "marker", in both stores. It is never migrated. */
export const markerKey: ByteString = migrationKey
/** The keys in the new store that record which blobs have been copied. */
export const receiptsPrefix: ByteString = '\u0001althing/migration-blobs/'

/** Whether a migration of this range moves the key. */
export function covers({ key: first, end = `${first}\u0000` }: KeyRange, key: ByteString): boolean {
  return key >= first && (end === null || key < end)
}

/** A migration's progress in the target. Each write checks it, which rejects duplicates and superseded runs. */
export interface TargetMarker {
  readonly role: 'target'
  /** The migration's id, which is the same in both stores and across resumed runs. */
  readonly id: string
  readonly run: string
  readonly sequence: number
  /** In phase `copy`, the keys before `cursor` are copied as of `revision`. In `follow`, all keys are. */
  readonly phase: 'copy' | 'follow'
  /** The source revision that has been copied. */
  readonly revision: number
  readonly cursor: ByteString
}

/** The marker in the old store, written when the migration starts. */
export interface SourceMarker {
  readonly role: 'source'
  readonly id: string
  /** `moved` means that the new store has everything, and should be used. */
  readonly state: 'moving' | 'moved'
}

export type Marker = TargetMarker | SourceMarker

export function encodeMarker(marker: Marker): Uint8Array {
  return jsonBytes(marker)
}

/** The condition that a store still has this marker. */
export function markerIs(marker: Marker): Compare {
  return { target: 'value', key: markerKey, op: '=', value: encodeMarker(marker) }
}

/** Throws `corrupt` if the bytes are not a marker. */
export function decodeMarker(bytes: Uint8Array): Marker {
  const marker = objectFromBytes<Marker>(bytes)
  if (marker?.role === 'source' || marker?.role === 'target') return marker as Marker
  throw new AlthingError(
    'corrupt',
    `the key ${JSON.stringify(markerKey)} does not contain a valid migration marker, the record of a migration's progress`,
  )
}
