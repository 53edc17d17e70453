// What backups and migrations must know of files. The other keys are in `src/blocks/files/file-keys.ts`.

export const filesPrefix = '/althing/files/'
/** The random name under which a store keeps the blobs of its files. Two stores with one identity delete each other's blobs. */
export const fileIdentityKey = `${filesPrefix}identity`
/** A store has keys with this prefix as long as its files have bytes. */
export const fileUploadsPrefix = `${filesPrefix}b/`

/** Where a cluster's default store lists its blobs and blocks. These keys mean nothing without the nodes' disks. */
export const blobsPrefix = '/althing/blobs/'

/** Of the blobs of all files; with an identity, of one store's. */
export function fileBlobsPrefix(identity?: string): string {
  return identity === undefined ? 'althing/files/' : `althing/files/${identity}/`
}

/** What the keys of one store say of its files. */
export interface FileMarks {
  readonly identity?: string | undefined
  readonly hasBytes: boolean
}
