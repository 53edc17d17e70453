// Guards a restore. The restored store has its original's identity, so in shared blob storage each would delete the
// other's contents.
import { textFromBytes } from '../../../core/base/bytes.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import {
  fileBlobsPrefix,
  fileIdentityKey,
  fileUploadsPrefix,
  type FileMarks,
} from '../../../core/contracts/file-marks.ts'
import type { StoreState } from '../../../core/model/snapshot.ts'
import { blobKeys } from './block-record.ts'
import { hasPrefix, withoutPrefix } from '../../../cluster/backup/backup-state.ts'
import type { BackupListing } from '../../../cluster/backup/backup-source.ts'

export function marksIn({ keys: { current } }: StoreState): FileMarks {
  const kv = current.get(fileIdentityKey)
  return { identity: kv && textFromBytes(kv.value), hasBytes: hasPrefix(current, fileUploadsPrefix) }
}

/** Drops the identity of a store whose files have no contents. It then generates its own. */
export function withoutIdleIdentity(state: StoreState): StoreState {
  const { identity, hasBytes } = marksIn(state)
  if (identity === undefined || hasBytes) return state
  return { ...state, keys: { ...state.keys, current: withoutPrefix(state.keys.current, fileIdentityKey) } }
}

/** Whether a store's file contents are outside the cluster. `own` is the state of the default store. */
export function hasBytesElsewhere({ identity, hasBytes }: FileMarks, own: StoreState): boolean {
  if (identity === undefined || !hasBytes) return false
  return !hasPrefix(own.keys.current, blobKeys.object(fileBlobsPrefix(identity)))
}

/** Throws `conflict` if a store's file contents are not in the backup. */
export function assertBytesRestored(store: string, marks: FileMarks, own: StoreState): void {
  if (!hasBytesElsewhere(marks, own)) return
  throw refusal(
    'conflict',
    `store ${store} has files whose contents are not in the backup. If they are stored elsewhere, such as on S3, the copy and its ` +
      "original would delete each other's. Stop the original permanently, or give the copy its own blob storage. Then add --blobs-elsewhere",
  )
}

export const fileListing: BackupListing = {
  order: 3,
  elsewhere: (state, own) => (hasBytesElsewhere(marksIn(state), own) ? ['file contents'] : []),
}
