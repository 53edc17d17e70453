import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { Disk } from '../../core/contracts/world.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import { bytesFromText } from '../../core/base/bytes.ts'
import { replaceFile } from '../../core/contracts/replace-file.ts'
import { corruptFile } from './failure-latch.ts'
import { maxClusterIdBytes } from './segment-header.ts'
import { decodeCheckedJson, encodeCheckedJson } from './checked-json.ts'

/** The cluster and node that own a data folder. It never changes. */
export interface StorageIdentity {
  /** The cluster's id: 1 to 255 bytes of UTF-8. */
  readonly clusterId: string
  /** The member's id, a positive integer. A member that loses its folder must rejoin with a new id. */
  readonly nodeId: NodeId
  /** A random id that distinguishes this folder from a recreated one. An existing folder may lack it. */
  readonly storageId?: string
}

const fileName = 'identity.json'
const formatVersion = 1

export function checkIdentity(identity: StorageIdentity): void {
  const bytes = bytesFromText(identity.clusterId).byteLength
  if (bytes < 1 || bytes > maxClusterIdBytes) {
    throw invalidArgument('clusterId', identity.clusterId, `a string of 1 to ${maxClusterIdBytes} bytes`)
  }
  wholeNumber('nodeId', identity.nodeId, 1)
}

/** Returns `undefined` if the folder has no identity file. Throws `corrupt` or `incompatible-peer`. */
export async function readIdentity(disk: Disk, directory: string): Promise<StorageIdentity | undefined> {
  if (!(await disk.list(directory)).includes(fileName)) return undefined
  const path = `${directory}/${fileName}`
  const identity = decodeCheckedJson<StorageIdentity>(path, await disk.read(path), formatVersion)
  if (identity === undefined)
    throw corruptFile(path, 0, 'the identity file has an invalid checksum or format')
  return identity
}

/** Resolves once the file is durable. */
export function writeIdentity(disk: Disk, directory: string, identity: StorageIdentity): Promise<void> {
  const { clusterId, nodeId, storageId } = identity
  const bytes = encodeCheckedJson(formatVersion, { clusterId, nodeId, storageId })
  return replaceFile(disk, `${directory}/${fileName}`, bytes)
}

/** Throws `conflict` unless the folder belongs to the wanted cluster and node. The storage id is ignored. */
export function matchIdentity(directory: string, actual: StorageIdentity, wanted: StorageIdentity): void {
  if (actual.clusterId === wanted.clusterId && actual.nodeId === wanted.nodeId) return
  throw refusal(
    'conflict',
    `${directory} holds the data of node ${actual.nodeId} of cluster "${actual.clusterId}", not of node ${wanted.nodeId} of ` +
      `cluster "${wanted.clusterId}". Give this node a folder of its own`,
    { ...actual },
  )
}
