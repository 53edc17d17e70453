import { asAlthingError, refusal } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import { peerVersion } from '../transport/message-codec.ts'
import type { Member } from '../transport/peer-transport.ts'
import { NodeClient } from '../client/node-client.ts'

export interface JoinOptions {
  readonly world: World
  readonly clusterId: string
  readonly id: NodeId
  readonly secret: string
  readonly storageId: string
  /** The address at which the other members reach this node. */
  readonly address: string
  /** The members to ask. The list may include this node. */
  readonly members: readonly Member[]
  /** Whether to stop asking, because the cluster has contacted this node, or the node is closing. */
  isOver(): boolean
}

const answerTimeoutMs = 5_000
const retryMs = 500

/** The errors that no retry can fix. */
const permanentErrors: ReadonlySet<string> = new Set([
  'permission-denied',
  'not-member',
  'not-found',
  'invalid-argument',
  'unauthenticated',
])

/**
 * Joins a cluster with an invitation's secret. It asks the members in turn until one accepts, after which the leader
 * contacts this node. Rejects only with errors that no retry can fix.
 */
export async function joinCluster(options: JoinOptions): Promise<void> {
  const { world, id, members } = options
  const others = members.filter((member) => member.id !== id)
  if (others.length === 0)
    throw refusal('invalid-argument', 'cannot join the cluster: no address of an existing member is known')
  const lastReasons = new Map<NodeId, string>()
  for (let i = 0; !options.isOver(); i++) {
    const target = others[i % others.length] as Member
    try {
      await requestJoin(options, target.address)
      return
    } catch (cause) {
      const error = asAlthingError(cause)
      if (permanentErrors.has(error.code)) throw error
      // This repeats twice a second, so log each member's reason only when it changes.
      if (lastReasons.get(target.id) !== error.message)
        world.logger.log('warn', 'could not join the cluster yet; retrying', { reason: error.message })
      lastReasons.set(target.id, error.message)
    }
    await pause(world, retryMs)
  }
}

async function requestJoin(
  { world, clusterId, id, secret, storageId, address }: JoinOptions,
  memberAddress: string,
): Promise<void> {
  const client = await NodeClient.open(world, memberAddress, {
    clusterId,
    timeoutMs: answerTimeoutMs,
    as: 'node',
  })
  try {
    await client.operate('member.join', { id, secret, storageId, address, peerVersion })
  } finally {
    client.close()
  }
}
