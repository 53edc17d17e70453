import type { Logger } from '../../core/contracts/world.ts'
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

/** How long a removed node waits before it closes, so that replies in flight get out. */
const farewellMs = 500

type Options = ClusterNodeOptions & { readonly directory: string }
type Self = Pick<ClusterNode, 'id' | 'host' | 'members' | 'protocol' | 'isClosing'>

/** Joins a new node to its cluster, and closes a node that was removed from it. */
export class OwnMembership {
  readonly #node: Self
  readonly #options: Options
  readonly #logger: Logger
  readonly #close: (reason: AlthingError) => Promise<void>
  /** The members that have refused this node as a non-member. */
  readonly #refusers = new Set<NodeId>()
  /** True once this node has been in a configuration of the default store. */
  #wasMember = false
  #isLeaving = false

  constructor(node: Self, options: Options, close: (reason: AlthingError) => Promise<void>) {
    this.#node = node
    this.#options = options
    this.#logger = options.world.logger
    this.#close = close
  }

  changed(configuration: Configuration): void {
    if (membersOf(configuration).includes(this.#node.id)) this.#wasMember = true
  }

  committed(configuration: Configuration, index: number): void {
    // A node that catches up also commits configurations from before it joined. Only the newest one counts.
    const isNewest = index >= this.#node.host.group.status().configurationIndex
    if (isNewest && this.#wasMember && !membersOf(configuration).includes(this.#node.id))
      this.#leave(removedMember(this.#node.id))
  }

  /** Logs a note if `--members` differs from the stored membership, which takes precedence. */
  compareWithFlags({ voters, addresses = {} }: Configuration): void {
    const given = this.#options.members
    const isSame =
      given.length === voters.length &&
      given.every(({ id, address }) => voters.includes(id) && (addresses[id] ?? address) === address)
    if (isSame || given.length === 0 || voters.length === 0) return
    this.#logger.log(
      'info',
      'ignoring the configured member list, which differs from the membership stored in the log',
      { given, members: this.#node.members },
    )
  }

  /** Asks to join with the invitation's secret, if this node does not know the cluster's voters yet. */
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

  /** Handles a peer's reply to this node's handshake. Peers reply only to refuse, so decoding it throws the reason. */
  refusedBy(peer: NodeId, frame: Uint8Array): void {
    try {
      decodeWelcome(frame)
    } catch (error) {
      if (!isAlthingError(error, 'not-member')) return
      this.#logger.log(
        'warn',
        'another member refused to accept this node as a peer; they cannot replicate until the given reason is fixed',
        { peer, reason: error.message },
      )
      this.#refusers.add(peer)
      // With PBFT, some members may lie. So this node leaves only once more have refused it than may be faulty.
      const liars = liarsTolerated(this.#node.protocol, this.#node.host.group.configuration.voters.length)
      if (this.#refusers.size > liars) this.#leave(error)
    }
  }

  /** Marks the data folder, so that the node cannot return under its ID, and closes the node. */
  #leave(reason: AlthingError): void {
    if (this.#node.isClosing || this.#isLeaving) return
    this.#isLeaving = true
    this.#logger.log('error', 'this node is no longer a member of the cluster, and is stopping', {
      reason: reason.message,
    })
    markRemoved(this.#options.world.disk, this.#options.directory, reason)
      .catch((error: unknown) => {
        const problem = asAlthingError(error).message
        this.#logger.log(
          'warn',
          'could not record in the data folder that this node was removed; do not restart it with this folder',
          { reason: problem },
        )
      })
      .finally(() => this.#options.world.timers.after(farewellMs, () => void this.#close(reason)))
  }
}
