import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAddress } from '../../../core/contracts/address.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { decodeJoinToken, type JoinToken } from '../../../cluster/members/join-token.ts'
import { storeDirectory } from '../../../engines/open/data-folder.ts'
import { readNote } from '../../../server/cluster-note.ts'
import type { NodeServerOptions } from '../../node/node-server.ts'
import { quietWorld } from '../../../engines/open/open-engine.ts'
import type { Member } from '../../../cluster/transport/peer-transport.ts'
import { readIdentity, type StorageIdentity } from '../../../cluster/wal/identity.ts'
import { fileReason } from '../../../world/system-errors.ts'

/** A node's identity: its id, its cluster and the members that it starts with. */
export type Place = Pick<NodeServerOptions, 'id' | 'clusterId' | 'members' | 'join' | 'protocol'>

export interface PlaceOptions extends Pick<Place, 'members' | 'protocol'> {
  /** The address at which the other nodes reach this one. */
  readonly advertise: string
  readonly cluster: string
  readonly data: string
  /** A file with a join token. It need not exist. */
  readonly joinFile?: string | undefined
}

/**
 * Finds the identity of a node that is named by its address. A pod always starts with the same flags, but a replaced
 * node has a new id, and so has a restored cluster. So the data folder decides. With an empty folder, the node joins
 * by the token if there is one, and otherwise founds the cluster.
 */
export async function ownPlace(options: PlaceOptions): Promise<Place> {
  const { advertise, members, protocol } = options
  parseAddress(advertise, '--advertise')
  const stored = await identityIn(options.data)
  const token = tokenIn(options.joinFile)
  if (token !== undefined && (stored === undefined || isSameMember(stored, token)))
    return invitedPlace(token, advertise)
  if (stored === undefined) {
    const { id } = memberAt(members, advertise)
    await refuseParentFolder(options.data, id)
    return { id, clusterId: options.cluster, members, protocol }
  }
  const self = { id: stored.nodeId, address: advertise }
  const others = members.filter(({ id, address }) => id !== self.id && address !== advertise)
  return { id: self.id, clusterId: stored.clusterId, members: [...others, self], protocol }
}

/**
 * Refuses `--data X` if `restore --data X` wrote the node's folder below it, as `X/node-ID`. A node on `X` would
 * found an empty cluster without access control. Throws `invalid-argument`, unless `X` is in use already.
 */
export async function refuseParentFolder(data: string, id: number): Promise<void> {
  if (existsSync(join(data, storeDirectory))) return
  const folder = join(data, `node-${id}`)
  const stored = await identityIn(folder)
  if (stored === undefined || readNote(data) !== undefined) return
  throw invalidArgument(
    '--data',
    data,
    `the node's own folder, not its parent: use --data ${folder} --cluster ${stored.clusterId}, or another folder to start empty`,
  )
}

export function invitedPlace(token: JoinToken, address: string): Place {
  const { clusterId, id, members, secret, protocol = 'raft' } = token
  if (members.some((member) => member.id === id))
    throw invalidArgument(
      'token',
      'given',
      'the token of a new member, but this token is for a node that is already a member',
    )
  return { id, clusterId, members: [...members, { id, address }], protocol, join: { secret } }
}

/** Finds the member with this address. Throws `invalid-argument`. */
export function memberAt(members: readonly Member[], advertise: string): Member {
  const member = members.find(({ address }) => address === advertise)
  if (member !== undefined) return member
  const addresses = members.map(({ address }) => address).join(', ') || 'none is given'
  throw invalidArgument('--advertise', advertise, `one of the addresses in --members (${addresses})`)
}

/** Whether the token is this node's own. A node that stopped before it was admitted needs its token again. */
function isSameMember({ clusterId, nodeId }: StorageIdentity, token: JoinToken): boolean {
  return clusterId === token.clusterId && nodeId === token.id
}

async function identityIn(dataFolder: string): Promise<StorageIdentity | undefined> {
  if (!existsSync(join(dataFolder, storeDirectory))) return undefined
  const { disk } = quietWorld(dataFolder)
  return await readIdentity(disk, storeDirectory)
}

function tokenIn(file: string | undefined): JoinToken | undefined {
  if (file === undefined) return undefined
  let text: string
  try {
    text = readFileSync(file, 'utf8').trim()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw invalidArgument('--join-file', file, `absent or readable: ${fileReason(error)}`)
  }
  return text === '' ? undefined : decodeJoinToken(text)
}
