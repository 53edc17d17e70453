// A restored store has the identity of its original. If both keep the bytes of their files in one place, each deletes the other's.
import { textFromBytes } from '../../../core/base/bytes.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { fileBlobsPrefix, fileIdentityKey, fileUploadsPrefix } from '../../../core/contracts/file-marks.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import type { StoreState } from '../../../core/model/snapshot.ts'
import { blobKeys } from './block-record.ts'
import { hasPrefix, withoutPrefix } from '../../../cluster/backup/backup-state.ts'

/** What the keys of one store say of its files. */
export interface FileMarks {
  readonly identity?: string | undefined
  readonly hasBytes: boolean
}

export function marksIn({ keys: { current } }: StoreState): FileMarks {
  const kv = current.get(fileIdentityKey)
  return { identity: kv && textFromBytes(kv.value), hasBytes: hasPrefix(current, fileUploadsPrefix) }
}

export function withMarksOf(kvs: readonly KeyValue[], { identity, hasBytes }: FileMarks): FileMarks {
  const kv = kvs.find(({ key }) => key === fileIdentityKey)
  return {
    identity: kv === undefined ? identity : textFromBytes(kv.value),
    hasBytes: hasBytes || kvs.some(({ key }) => key.startsWith(fileUploadsPrefix)),
  }
}

/** A store whose files have no bytes needs no identity yet, and will draw its own. */
export function withoutIdleIdentity(state: StoreState): StoreState {
  const { identity, hasBytes } = marksIn(state)
  if (identity === undefined || hasBytes) return state
  return { ...state, keys: { ...state.keys, current: withoutPrefix(state.keys.current, fileIdentityKey) } }
}

/** `own`: the state of the cluster's own group. */
export function hasBytesElsewhere({ identity, hasBytes }: FileMarks, own: StoreState): boolean {
  if (identity === undefined || !hasBytes) return false
  return !hasPrefix(own.keys.current, blobKeys.object(fileBlobsPrefix(identity)))
}

/** Throws `conflict`. */
export function assertBytesRestored(store: string, marks: FileMarks, own: StoreState): void {
  if (!hasBytesElsewhere(marks, own)) return
  throw refusal(
    'conflict',
    `store ${store} has files whose bytes are not restored with it. If they lie elsewhere, such as on S3, the copy and its ` +
      "original would delete each other's. Stop the original for good, or give the copy blobs of its own. Then add --blobs-elsewhere",
  )
}
