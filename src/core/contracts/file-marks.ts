// What backups and migrations must know of files. The other keys are in `src/blocks/files/file-keys.ts`.

export const filesPrefix = '/althing/files/'
/** Holds the random name under which a store keeps its files' blobs. Stores that share one destroy each other's. */
export const fileIdentityKey = `${filesPrefix}identity`
/** A store has keys with this prefix as long as its files have bytes. */
export const fileUploadsPrefix = `${filesPrefix}b/`

/** Where a cluster's default store lists its blobs and blocks. These keys mean nothing without the nodes' disks. */
export const blobsPrefix = '/althing/blobs/'

/** Returns the prefix of the blobs of all files, or with an identity, of one store's files. */
export function fileBlobsPrefix(identity?: string): string {
  return identity === undefined ? 'althing/files/' : `althing/files/${identity}/`
}

/** What a store's keys reveal about its files. */
export interface FileMarks {
  readonly identity?: string | undefined
  readonly hasBytes: boolean
}
