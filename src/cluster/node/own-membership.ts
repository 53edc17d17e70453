import { type AlthingError, asAlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import { decodeWelcome } from '../client/protocol.ts'
import { removedMember } from '../members/admission.ts'
import { joinCluster } from '../members/join-cluster.ts'
import type { ClusterNodeOptions } from './cluster-node-options.ts'
import type { ClusterNode } from './cluster-node.ts'
import { liarsTolerated } from './cluster-protocol.ts'
import { markRemoved } from './node-folder.ts'
import { membersOf } from '../../protocols/raft/configuration.ts'
import type { Configuration, NodeId } from '../../protocols/raft/types.ts'

/** For the answers that are on their way when a node learns that it belongs to the cluster no more. */
const farewellMs = 500

type Options = ClusterNodeOptions & { readonly directory: string }
type Self = Pick<ClusterNode, 'id' | 'host' | 'members' | 'protocol' | 'isClosing'>

/** Joins a new node to its cluster, and closes a node that was removed from it. */
export class OwnMembership {
  readonly #node: Self
  readonly #options: Options
  readonly #close: (reason: AlthingError) => Promise<void>
  /** Members that have said that this node is none. */
  readonly #refusers = new Set<NodeId>()
  /** This node stood in a configuration of group 1 that it used. */
  #wasMember = false
  #isLeaving = false

  constructor(node: Self, options: Options, close: (reason: AlthingError) => Promise<void>) {
    this.#node = node
    this.#options = options
    this.#close = close
  }

  changed(configuration: Configuration): void {
    if (membersOf(configuration).includes(this.#node.id)) this.#wasMember = true
  }

  committed(configuration: Configuration, index: number): void {
    // One that catches up commits configurations from before its time; the one in use tells.
    const isNewest = index >= this.#node.host.group.status().configurationIndex
    if (isNewest && this.#wasMember && !membersOf(configuration).includes(this.#node.id))
      this.#leave(removedMember(this.#node.id))
  }

  /** The flags are those of the cluster's beginning: what the log says since is what holds. */
  compareWithFlags({ voters, addresses = {} }: Configuration): void {
    const flags = this.#options.members
    const isSame =
      flags.length === voters.length &&
      flags.every(({ id, address }) => voters.includes(id) && (addresses[id] ?? address) === address)
    if (isSame || flags.length === 0 || voters.length === 0) return
    this.#options.world.logger.log(
      'info',
      'ignoring the configured member list, which differs from the membership stored in the log',
      {
        given: flags,
        members: this.#node.members,
      },
    )
  }

  joinWhenNew(storageId: string, address: string): void {
    const { host } = this.#node
    if (host.group.configuration.voters.length > 0) return
    const { join, members, clusterId } = this.#options
    if (join === undefined) {
      const problem = 'this node was never admitted to its cluster: start it with its token (althing join)'
      void this.#close(refusal('not-member', problem))
      return
    }
    joinCluster({
      world: this.#options.world,
      clusterId,
      id: this.#node.id,
      secret: join.secret,
      storageId,
      address,
      members,
      isOver: () => this.#node.isClosing || host.group.configuration.voters.length > 0,
    }).catch((error: unknown) => this.#close(asAlthingError(error)))
  }

  /** A peer that this node has called will not have it. */
  refusedBy(peer: NodeId, frame: Uint8Array): void {
    try {
      decodeWelcome(frame)
    } catch (error) {
      if (!isAlthingError(error, 'not-member')) return
      this.#options.world.logger.log(
        'warn',
        'another member refused to accept this node as a peer; they cannot replicate until the given reason is fixed',
        {
          peer,
          reason: error.message,
        },
      )
      this.#refusers.add(peer)
      // Where members may lie, the word of a few must not end this node.
      const liars = liarsTolerated(this.#node.protocol, this.#node.host.group.configuration.voters.length)
      if (this.#refusers.size > liars) this.#leave(error)
    }
  }

  /** The folder is marked, so that the node does not come back under its number. */
  #leave(reason: AlthingError): void {
    if (this.#node.isClosing || this.#isLeaving) return
    this.#isLeaving = true
    this.#options.world.logger.log(
      'error',
      'this node is no longer a member of the cluster, and is stopping',
      {
        reason: reason.message,
      },
    )
    markRemoved(this.#options.world.disk, this.#options.directory, reason)
      .catch((error: unknown) => {
        const problem = asAlthingError(error).message
        this.#options.world.logger.log(
          'warn',
          'could not record in the data folder that this node was removed; do not restart it with this folder',
          {
            reason: problem,
          },
        )
      })
      .finally(() => this.#options.world.timers.after(farewellMs, () => void this.#close(reason)))
  }
}
