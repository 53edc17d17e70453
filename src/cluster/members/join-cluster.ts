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
  /** Where the others reach this node. */
  readonly address: string
  /** Members to ask, this one possibly among them. */
  readonly members: readonly Member[]
  /** Asking has become pointless: the cluster has called, or the node is closing. */
  isOver(): boolean
}

const answerTimeoutMs = 5_000
const againMs = 500

/** Answers that asking again will not change. */
const final: ReadonlySet<string> = new Set([
  'permission-denied',
  'not-member',
  'not-found',
  'invalid-argument',
  'unauthenticated',
])

/**
 * Asks the members, one after the other and again and again, to be let in with the secret of an invitation; the leader calls this node then. Rejects with what
 * no repetition will mend.
 */
export async function joinCluster(options: JoinOptions): Promise<void> {
  const { world, id, members } = options
  const others = members.filter((member) => member.id !== id)
  if (others.length === 0)
    throw refusal('invalid-argument', 'cannot join the cluster: no address of an existing member is known')
  const said = new Map<NodeId, string>()
  for (let i = 0; !options.isOver(); i++) {
    const asked = others[i % others.length] as Member
    try {
      await ask(options, asked.address)
      return
    } catch (cause) {
      const error = asAlthingError(cause)
      if (final.has(error.code)) throw error
      // Twice a second, until someone mends it: a line for each new reason of each member is enough.
      if (said.get(asked.id) !== error.message)
        world.logger.log('warn', 'could not join the cluster yet; retrying', { reason: error.message })
      said.set(asked.id, error.message)
    }
    await pause(world, againMs)
  }
}

async function ask(
  { world, clusterId, id, secret, storageId, address }: JoinOptions,
  at: string,
): Promise<void> {
  const client = await NodeClient.open(world, at, { clusterId, timeoutMs: answerTimeoutMs, as: 'node' })
  try {
    await client.operate('member.join', { id, secret, storageId, address, peerVersion })
  } finally {
    client.close()
  }
}
