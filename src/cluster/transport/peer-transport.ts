import { assert } from '../../core/base/assert.ts'
import { errorText } from '../../core/base/error-text.ts'
import type { Connection, World } from '../../core/contracts/world.ts'
import type { Message, NodeId } from '../../protocols/raft/types.ts'
import { checkGroupId, type GroupId } from '../replication/group-id.ts'
import { decodeGossipFrame, encodeGossipFrame, type GossipFrame, isGossipFrame } from './gossip-frame.ts'
import type { GroupTransport, GroupTransportHandler } from './group-transport.ts'
import { decodeFrame, type GroupMessage, type PeerFrame } from './message-codec.ts'
import { PeerLink, type PeerLinkOptions } from './peer-link.ts'

/** A member of a cluster and where it listens. */
export interface Member {
  /** The member's id. */
  readonly id: NodeId
  /** The node's address, as `host:port`. */
  readonly address: string
}

export interface PeerTransportOptions extends PeerLinkOptions {
  /** The initial members. See {@link PeerTransport.setMembers}. */
  readonly members: readonly Member[]
  /** Called for every message to a group that this node does not host, so it should limit its own work. */
  readonly unknownGroup?: (group: GroupId, from: NodeId) => void
  /** Called with each gossip message from a peer. See {@link PeerTransport.gossip}. */
  readonly gossiped?: (from: NodeId, message: Uint8Array) => void
  /** Called with the frame in which a peer rejects this node's handshake. */
  readonly answered?: (peer: NodeId, frame: Uint8Array) => void
}

/**
 * Delivers the consensus messages of all groups on a node, at most once and in any order. A node sends on its
 * outgoing connections, and receives on its incoming ones. Messages that cannot be sent are dropped: the
 * protocols tolerate loss, and a backlog would delay newer messages.
 */
export class PeerTransport {
  readonly #options: PeerTransportOptions
  readonly #world: World
  /** The outgoing connections. */
  readonly #links = new Map<NodeId, PeerLink>()
  /** The incoming connections. */
  readonly #accepted = new Map<NodeId, Connection>()
  /** The protocol version from each peer's last handshake. */
  readonly #protocols = new Map<NodeId, number>()
  readonly #groups = new Map<GroupId, HostedGroup>()
  #blocked: ReadonlySet<NodeId> = new Set()
  #isStarted = false
  #isClosed = false

  constructor(options: PeerTransportOptions) {
    this.#options = options
    this.#world = options.world
    this.setMembers(options.members)
  }

  /** Creates the transport for a group. Only one can be open per group. */
  group(id: GroupId): GroupTransport {
    checkGroupId(id)
    assert(!this.#groups.has(id), 'the transport of the group is in use', { group: id })
    const group: HostedGroup = { handler: undefined, isClosed: false }
    this.#groups.set(id, group)
    return {
      start: (handler) => {
        if (group.isClosed) return
        group.handler = handler
        this.start()
      },
      send: (message, canWait = false) => {
        if (!group.isClosed) this.#send({ group: id, message }, canWait)
      },
      close: () => {
        if (group.isClosed) return
        group.isClosed = true
        group.handler = undefined
        this.#groups.delete(id)
      },
    }
  }

  /** Sends a gossip message, or drops it if the peer is not connected. */
  gossip(to: NodeId, message: Uint8Array): void {
    if (this.#isClosed || this.#blocked.has(to)) return
    this.#links.get(to)?.sendFrame(encodeGossipFrame({ from: this.#options.self, to, message }))
  }

  /** Starts connecting to peers. Starting the first group also does this. Idempotent. */
  start(): void {
    if (this.#isStarted || this.#isClosed) return
    this.#isStarted = true
    for (const link of this.#links.values()) link.start()
  }

  /** Updates the member list. Connects to new members, and disconnects from those that have left or moved. */
  setMembers(members: readonly Member[]): void {
    if (this.#isClosed) return
    const addresses = new Map(members.map(({ id, address }) => [id, address]))
    addresses.delete(this.#options.self)
    for (const [peer, link] of [...this.#links]) {
      if (addresses.get(peer) === link.address) continue
      link.close()
      this.#links.delete(peer)
      if (!addresses.has(peer)) this.#forget(peer)
    }
    for (const [peer, address] of addresses) if (!this.#links.has(peer)) this.#addLink(peer, address)
  }

  /** Returns the protocol version from the peer's last handshake, or `undefined` if it has not connected. */
  protocolOf(peer: NodeId): number | undefined {
    return this.#protocols.get(peer)
  }

  /** Adopts a peer's incoming connection after its handshake, and closes the previous one. */
  accept(peer: NodeId, protocol: number, connection: Connection): void {
    if (this.#isClosed) {
      connection.close()
      return
    }
    this.#protocols.set(peer, protocol)
    const previous = this.#accepted.get(peer)
    this.#accepted.set(peer, connection)
    previous?.close()
    connection.handle({
      isBulk: true,
      frame: (frame) => this.#receive(peer, connection, frame),
      closed: () => {
        if (this.#accepted.get(peer) === connection) this.#accepted.delete(peer)
      },
    })
    if (this.#isStarted) this.#links.get(peer)?.peerDialed()
    this.#notifyIfReachable(peer)
  }

  /** Closes the incoming connection from `peer`, if any. The peer may reconnect. */
  disconnect(peer: NodeId): void {
    this.#accepted.get(peer)?.close()
  }

  /** Blocks traffic to and from `peers` until the next call, for fault injection. */
  block(peers: Iterable<NodeId>): void {
    this.#blocked = new Set(peers)
  }

  get blocked(): ReadonlySet<NodeId> {
    return this.#blocked
  }

  isConnected(peer: NodeId): boolean {
    return this.#links.get(peer)?.isConnected ?? false
  }

  close(): void {
    this.#isClosed = true
    for (const link of this.#links.values()) link.close()
    for (const connection of [...this.#accepted.values()]) connection.close()
  }

  #addLink(peer: NodeId, address: string): void {
    const link = new PeerLink(this.#options, peer, address, {
      answered: (frame) => this.#options.answered?.(peer, frame),
      broken: () => {
        for (const group of [...this.#groups.values()]) group.handler?.unreachable(peer)
      },
      connected: () => this.#notifyIfReachable(peer),
      gone: () => {
        for (const group of [...this.#groups.values()]) group.handler?.unreachable(peer, true)
      },
    })
    this.#links.set(peer, link)
    if (this.#isStarted) link.start()
  }

  /** Called when either connection with `peer` opens. Notifies the groups once both are open. */
  #notifyIfReachable(peer: NodeId): void {
    if (!this.isConnected(peer) || !this.#accepted.has(peer)) return
    for (const group of [...this.#groups.values()]) group.handler?.reachable(peer)
  }

  #forget(peer: NodeId): void {
    this.#protocols.delete(peer)
    this.#accepted.get(peer)?.close()
  }

  #send(item: GroupMessage, canWait: boolean): void {
    const { to } = item.message
    if (this.#blocked.has(to)) return
    const link = this.#links.get(to)
    if (link !== undefined) link.send(item, canWait)
    // The member may have left since the message was created.
    else
      this.#world.logger.log(
        'debug',
        'dropped a message addressed to a node that is not a known member of the cluster',
        { to, group: item.group },
      )
  }

  #receive(peer: NodeId, connection: Connection, bytes: Uint8Array): void {
    if (this.#blocked.has(peer)) return
    let frame: PeerFrame | GossipFrame
    try {
      frame = isGossipFrame(bytes) ? decodeGossipFrame(bytes) : decodeFrame(bytes)
      if (frame.from !== peer || frame.to !== this.#options.self)
        throw new Error("a message's sender or recipient does not match the peer connection")
    } catch (cause) {
      this.#refuse(peer, connection, cause)
      return
    }
    this.#links.get(peer)?.frameReceived()
    if ('message' in frame) this.#options.gossiped?.(peer, frame.message)
    else for (const { group, message } of frame.messages) this.#deliver(group, message)
  }

  #deliver(group: GroupId, message: Message): void {
    if (this.#isClosed) return
    const hosted = this.#groups.get(group)
    if (hosted === undefined) this.#options.unknownGroup?.(group, message.from)
    // Messages are dropped until the group's protocol has started.
    else hosted.handler?.receive(message)
  }

  #refuse(peer: NodeId, connection: Connection, cause: unknown): void {
    this.#world.logger.log('warn', 'closing a peer connection: malformed message', {
      peer,
      remote: connection.remoteAddress,
      reason: errorText(cause),
    })
    connection.close()
  }
}

interface HostedGroup {
  /** Set once the group's protocol has started. */
  handler: GroupTransportHandler | undefined
  isClosed: boolean
}
