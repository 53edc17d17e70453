import { bytesFromText } from '../../core/base/bytes.ts'
import type { AlthingError } from '../../core/contracts/errors.ts'
import type { Disk, World } from '../../core/contracts/world.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import { replaceFile } from '../../core/contracts/replace-file.ts'
import type { DiskStorageOptions } from '../storage/storage.ts'
import { type NodeStorage, openNodeStorage } from '../storage/node-storage.ts'
import { readIdentity, writeIdentity } from '../wal/identity.ts'
import { removedMember } from '../members/admission.ts'
import { KnownMembers } from '../members/known-members.ts'

/** This file, whatever its content, marks a removed member's folder. The data stays, but no node may start from it. */
const removedFile = 'removed.json'

export interface NodeFolderOptions {
  readonly world: World
  readonly directory: string
  readonly clusterId: string
  readonly nodeId: NodeId
  readonly files?: Omit<DiskStorageOptions, 'identity'>
}

/** The contents of an opened data folder. */
export interface NodeFolder {
  readonly storage: NodeStorage
  readonly storageId: string
  readonly known: KnownMembers
}

/** Opens a node's data folder, and gives it a `storageId`. Rejects with `not-member` if the node was removed. */
export async function openNodeFolder(options: NodeFolderOptions): Promise<NodeFolder> {
  const { world, directory, clusterId, nodeId, files } = options
  if ((await world.disk.list(directory)).includes(removedFile)) throw removedMember(nodeId)
  const storageId = Buffer.from(world.random.bytes(12)).toString('hex')
  const identity = { clusterId, nodeId, storageId }
  const storage = await openNodeStorage(world, directory, { ...files, identity })
  try {
    const stored = await keptStorageId(world.disk, directory, identity)
    return { storage, storageId: stored, known: await KnownMembers.read(world, directory) }
  } catch (error) {
    await storage.close()
    throw error
  }
}

/** Returns the folder's ID. A folder from a version without IDs gets the newly drawn one. */
async function keptStorageId(
  disk: Disk,
  directory: string,
  drawn: { readonly clusterId: string; readonly nodeId: NodeId; readonly storageId: string },
): Promise<string> {
  const stored = await readIdentity(disk, directory)
  if (stored?.storageId !== undefined) return stored.storageId
  await writeIdentity(disk, directory, drawn)
  return drawn.storageId
}

/** Durably marks the folder, so that the node never starts from it again. */
export function markRemoved(disk: Disk, directory: string, { message: reason }: AlthingError): Promise<void> {
  return replaceFile(disk, `${directory}/${removedFile}`, bytesFromText(`${JSON.stringify({ reason })}\n`))
}
