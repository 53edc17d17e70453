import type { AccessControl } from '../access/access-control.ts'
import type { PrincipalRef } from '../access/principal.ts'
import type { RateLimits } from '../access/rate-limits.ts'
import { AlthingError, asAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Connection, Listener, World } from '../../core/contracts/world.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { GroupId } from '../replication/group-id.ts'
import { minPeerVersion } from '../transport/message-codec.ts'
import type { PeerTransport } from '../transport/peer-transport.ts'
import { ClientSession } from './client-session.ts'
import { DelayedConnection } from './delayed-connection.ts'
import type { GroupRoute, GroupRoutes } from '../groups/group-routes.ts'
import type { NodeStatus } from '../node/node-status.ts'
import type { OperatorCalls } from '../operating/operator-calls.ts'
import { decodeHello, encodeRefusal, type Hello } from '../client/protocol.ts'
import type { ConsensusProtocol } from '../../protocols/consensus.ts'
import { NodeAdmission } from './node-admission.ts'
import { refOf, SessionAccess } from './session-access.ts'
import type { NodeDuty } from '../node/node-plugin.ts'

export interface ClusterServerOptions {
  readonly world: World
  readonly routes: GroupRoutes
  readonly duties: readonly NodeDuty[]
  readonly transport: PeerTransport
  readonly clusterId: string
  readonly nodeId: NodeId
  readonly region?: string
  readonly operators: OperatorCalls
  readonly access: AccessControl
  readonly limits: RateLimits
  status(): NodeStatus
  /** The simulated round-trip time for callers from a region, for testing. */
  roundTripMsTo?(region: string | undefined): number
  /** Checks whether a node may connect as a peer, and throws the refusal if not. */
  admitPeer(hello: Hello): void
  /** Throws while the node must not serve data. */
  readonly assertServing?: () => void
  /** The default store's consensus protocol. */
  readonly protocol: ConsensusProtocol
  /** Calls back once this node knows all groups that existed at the time of the call. */
  catchUp(done: (error?: AlthingError) => void): void
}

/** The most client connections. Further ones are refused. */
const maxClients = 10_000
/** A caller that has not sent its handshake by then is disconnected. */
const helloTimeoutMs = 5_000
/** The most connections that may be in their handshake. Further ones are closed at once. */
const maxHandshakes = 1_024

/** The errors that are sent to a refused caller, because it can act on them. */
const reportedRefusals: ReadonlySet<string> = new Set([
  'not-member',
  'not-found',
  'unavailable',
  'unauthenticated',
  'overloaded',
])

/** A node's listener. After a connection's handshake, it hands a peer to the transport or gives a client a session. */
export class ClusterServer {
  readonly #options: ClusterServerOptions
  readonly #sessions = new Map<ClientSession, GroupRoute>()
  readonly #admission: NodeAdmission
  #listener: Listener | undefined
  #handshakes = 0
  #isDraining = false

  constructor(options: ClusterServerOptions) {
    this.#options = options
    this.#admission = new NodeAdmission(options.world)
    options.access.onChange(() => {
      for (const session of [...this.#sessions.keys()]) session.accessChanged()
    })
  }

  /** Rejects with `unavailable` if the address is in use. */
  async listen(address: string): Promise<string> {
    this.#listener = await this.#options.world.network.listen(address, (connection) =>
      this.accept(connection),
    )
    return this.#listener.address
  }

  get clients(): number {
    return this.#sessions.size
  }

  get isDraining(): boolean {
    return this.#isDraining
  }

  /** While draining, new clients are told to use another node. */
  drain(isDraining: boolean): void {
    this.#isDraining = isDraining
  }

  leaderChanged(group: GroupId, leader: NodeId): void {
    for (const [session, route] of this.#sessions) if (route.id() === group) session.leaderChanged(leader)
  }

  /** Tells all clients the current members of their groups. */
  membersChanged(): void {
    for (const [session, route] of this.#sessions)
      session.membersChanged(route.members(), route.membersVersion())
  }

  /** Closes the sessions of a removed replica. Their clients reconnect, and find its new location. */
  closeGroup(isGone: (route: GroupRoute) => boolean): void {
    for (const [session, route] of [...this.#sessions]) if (isGone(route)) session.close()
  }

  async close(): Promise<void> {
    this.#options.routes.close()
    for (const session of [...this.#sessions.keys()]) session.close()
    await this.#listener?.close()
    this.#admission.close()
  }

  /** Takes a new connection, from the listener or from within this process, and waits for its handshake. */
  accept(connection: Connection): void {
    if (this.#handshakes >= maxHandshakes) {
      const problem = `${maxHandshakes} connections are already waiting to complete their handshake`
      return this.#refuse(connection, new AlthingError('overloaded', problem))
    }
    this.#handshakes++
    const { world, roundTripMsTo } = this.#options
    const timer = world.timers.after(helloTimeoutMs, () =>
      this.#refuse(
        connection,
        new AlthingError('timeout', 'the connecting client or node did not send its handshake in time'),
      ),
    )
    let isWaiting = true
    const finish = (): void => {
      if (!isWaiting) return
      isWaiting = false
      this.#handshakes--
      timer.cancel()
    }
    connection.handle({
      frame: (frame) => {
        if (!isWaiting) return
        finish()
        try {
          const hello = decodeHello(frame)
          // To simulate distance, the handshake starts over on a delayed wrapper of the connection.
          const delayMs =
            connection instanceof DelayedConnection ? 0 : (roundTripMsTo?.(hello.region) ?? 0) / 2
          if (delayMs === 0) this.#admit(connection, hello)
          else this.accept(new DelayedConnection(world, connection, delayMs, frame))
        } catch (error) {
          this.#refuse(connection, asAlthingError(error))
        }
      },
      closed: finish,
    })
  }

  /** Closes a connection, and logs why. */
  #refuse(connection: Connection, error: AlthingError): void {
    const reason = error.message
    this.#options.world.logger.log('warn', 'this node rejected an incoming connection', {
      remote: connection.remoteAddress,
      reason,
    })
    if (reportedRefusals.has(error.code)) connection.send(encodeRefusal(error))
    connection.close()
  }

  #admit(connection: Connection, hello: Hello): void {
    const { clusterId, transport } = this.#options
    if (hello.kind === 'client' && hello.clusterId !== clusterId && hello.clusterId !== '') {
      throw new AlthingError(
        'incompatible-peer',
        `the caller belongs to cluster ${hello.clusterId}, this node to ${clusterId}`,
      )
    }
    if (hello.kind === 'peer') {
      if (connection.identity?.isNode === false)
        throw new AlthingError(
          'unauthenticated',
          'the caller has not authenticated as a node of this cluster',
        )
      this.#options.admitPeer(hello)
      transport.accept(hello.from, hello.peerVersion ?? minPeerVersion, connection)
      return
    }
    if (this.#sessions.size >= maxClients)
      throw new AlthingError(
        'overloaded',
        'this node has reached its limit of client connections; retry later, or use another node',
      )
    this.#signIn(connection, hello)
  }

  #signIn(connection: Connection, hello: Hello): void {
    const { access, routes } = this.#options
    const signedIn = (principal: PrincipalRef): void => {
      const route = routes.find(hello.group)
      if (route !== undefined) this.#startSession(connection, route, hello, principal)
      else this.#startSessionLater(connection, hello, principal)
    }
    const principal = refOf(access, connection, hello.credentials ?? {}, hello.as)
    if (!(principal instanceof Promise)) {
      signedIn(principal)
      return
    }
    // It counts as in its handshake until it has signed in, since checking a password takes time.
    this.#handshakes++
    principal
      .then(signedIn)
      .catch((error: unknown) => this.#refuse(connection, asAlthingError(error)))
      .finally(() => this.#handshakes--)
  }

  /** Catches up before refusing an unknown group, which may have been created a moment ago. */
  #startSessionLater(connection: Connection, hello: Hello, principal: PrincipalRef): void {
    const name = hello.group ?? ''
    this.#options.catchUp((error) => {
      const route = this.#options.routes.find(name)
      if (route !== undefined) this.#startSession(connection, route, hello, principal)
      else if (error !== undefined) this.#refuse(connection, error)
      else this.#refuse(connection, refusal('not-found', `there is no group ${name}`))
    })
  }

  #startSession(connection: Connection, route: GroupRoute, hello: Hello, principal: PrincipalRef): void {
    const { clusterId, nodeId, transport, world, operators, status, routes, duties } = this.#options
    const { access: control, limits } = this.#options
    const group = route === routes.own ? undefined : hello.group
    // A node that acts for a caller has already charged that caller's rate limit.
    const isCountedElsewhere = hello.as !== undefined && control.isNode(hello.credentials ?? {}, connection)
    const session: ClientSession = new ClientSession({
      connection,
      access: new SessionAccess({
        control,
        limits,
        origin: connection,
        ref: principal,
        isCountedElsewhere,
        group,
      }),
      logger: world.logger,
      admission: this.#admission,
      route,
      routes,
      duties,
      assertServing: this.#options.assertServing,
      isDraining: this.#isDraining,
      protocol: route === routes.own ? this.#options.protocol : undefined,
      region: hello.region,
      operators,
      status,
      block: (peers) => transport.block(peers),
      ended: () => this.#sessions.delete(session),
    })
    this.#sessions.set(session, route)
    session.welcome({
      clusterId,
      nodeId,
      members: route.members(),
      membersVersion: route.membersVersion(),
      leader: route.leader(),
      region: this.#options.region,
    })
  }
}
