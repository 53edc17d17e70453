import {
  type ByteString,
  byteStringFromText,
  prefixRange,
  textFromByteString,
} from '../../core/base/bytes.ts'
import { fileIdentityKey, filesPrefix as prefix, fileUploadsPrefix } from '../../core/contracts/file-marks.ts'

/** The keys of files in the store. A directory has a random id, so its children stay where they are when it is renamed. */
export const fileKeys = {
  identity: fileIdentityKey,
  /** When all blobs were last compared with the store. */
  swept: `${prefix}swept`,
  /** See `blob-pairing.ts`. */
  pair: `${prefix}pair`,
  /** The root's entry. Absent until the root is counted. */
  root: `${prefix}root`,
  entry: (directory: string, name: string) => `${prefix}n/${directory}/${byteStringFromText(name)}`,
  entries: (directory: string) => prefixRange(`${prefix}n/${directory}/`),
  /** Written blindly with each new name in the directory. The store cannot compare a range, so a removal compares this. */
  touched: (directory: string) => `${prefix}t/${directory}`,
  counter: (directory: string) => `${prefix}q/${directory}`,
  /** One for each committed upload: a pack, or a run of blocks. A blob without it belongs to no file. */
  upload: (upload: string) => fileUploadsPrefix + upload,
  uploads: prefixRange(fileUploadsPrefix),
  /** On a lease. Uploads of the session can be committed only while it exists. */
  liveSession: (session: string) => `${prefix}l/${session}`,
  /** Outlives the session, until its stray blobs are deleted. */
  session: (session: string) => `${prefix}s/${session}`,
  sessions: prefixRange(`${prefix}s/`),
  /** In the order of time. */
  garbage: (atMs: number, id = '') =>
    `${prefix}g/${Math.max(0, Math.floor(atMs)).toString(16).padStart(12, '0')}${id}`,
  allGarbage: prefixRange(`${prefix}g/`),
}

/** The name of an entry, or the id of a session. */
export function lastPartOf(key: ByteString): string {
  return textFromByteString(key.slice(key.lastIndexOf('/') + 1))
}
