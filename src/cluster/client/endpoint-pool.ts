import type { Credentials } from '../access/access-control.ts'
import type { PrincipalRef } from '../access/principal.ts'
import { sharedAbortController } from '../../core/base/shared-abort.ts'
import { SlotTable } from '../../core/base/slot-table.ts'
import { AlthingError, type ErrorCode, isAlthingError } from '../../core/contracts/errors.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { KnownEndpoints, troubleMs } from './known-endpoints.ts'
import { NodeLoad } from './node-load.ts'
import type { Hello } from './protocol.ts'
import { RpcConnection } from './rpc-connection.ts'
import { dialStaggered } from './staggered-dial.ts'
import type { HealthSlot } from '../../core/contracts/store-health.ts'

export type Greeting = Omit<Hello, 'kind' | 'clusterId' | 'from'>

/** The identity of a node that makes calls for itself, or for a caller that it has authenticated. */
export interface NodeSpeaker {
  readonly principal: PrincipalRef
  credentials(): Credentials
  /** The node's own address, if it is reached in-process. Its replica then counts as the nearest. */
  readonly address?: string
}

export interface EndpointPoolOptions {
  readonly world: World
  /** The `host:port` of one or more nodes. The others are discovered through them. */
  readonly endpoints: readonly string[]
  /** The expected cluster ID, or empty to accept any. */
  readonly clusterId: string
  /** Further fields for the handshake, such as the group and the credentials. */
  readonly greeting?: Greeting
  /** Set if a node uses the pool on behalf of a caller. Its credentials are read for each connection. */
  readonly node?: NodeSpeaker
}

interface OpenEndpoint {
  readonly connection: RpcConnection
  readonly load: NodeLoad
  readonly greetingMs: number
}

const connectTimeoutMs = 1_500
/** If connecting to the leader takes longer than this, a watch starts on another node. */
const leaderWaitMs = 100
/** An address that speaks another protocol, such as a node's HTTP port, is not dialled again for this long. */
const foreignRetryMs = 5_000

/** The most distinct connection failures that an error message lists. */
const maxReasons = 3

/** The costs that `nearestOf` gives to nodes without a connection, so that they rank after all connected ones. */
const unopenedCost = Number.MAX_VALUE / 2
const troubledCost = Number.MAX_VALUE
/** Errors that every node would return. They are reported in preference to failures to connect. */
const clusterWideErrors: readonly ErrorCode[] = [
  'incompatible-peer',
  'unauthenticated',
  'permission-denied',
  'not-found',
]

/**
 * A client's connections to a cluster: at most one per node, opened on demand. The pool follows membership changes. A
 * node that has recently failed to serve is "troubled", and is tried only after the others.
 */
export class EndpointPool {
  /** @internal */
  healthSlot: HealthSlot | undefined
  /** Called when a node reports that it is busy, so that the client can send fewer requests. */
  onBusy: ((excess: number, address: string) => void) | undefined
  readonly #options: EndpointPoolOptions
  readonly #world: World
  readonly #abort = sharedAbortController()
  readonly #endpoints: KnownEndpoints
  readonly #open = new Map<string, OpenEndpoint>()
  readonly #opening = new Map<string, Promise<RpcConnection>>()
  readonly #foreign = new Map<string, { readonly error: AlthingError; readonly atMs: number }>()
  readonly #closeListeners = new SlotTable<() => void>()
  #connecting: Promise<RpcConnection> | undefined
  /** True once a call could be served by any node. The pool then connects to all, to have a choice. */
  #connectsToAll = false

  constructor(options: EndpointPoolOptions) {
    this.#options = options
    this.#world = options.world
    this.#endpoints = new KnownEndpoints(options.endpoints)
  }

  get leader(): number {
    return this.#endpoints.leader
  }

  /** The addresses of the known nodes, in the order in which they would be tried. */
  get addresses(): readonly string[] {
    return this.#endpoints.inOrder(this.#nowMs)
  }

  /** Whether the cluster has only one member. */
  get isAlone(): boolean {
    return this.#endpoints.isAlone
  }

  get isClosed(): boolean {
    return this.#abort.signal.aborted
  }

  get #nowMs(): number {
    return this.#world.clock.monotonicMs()
  }

  /** Calls `listener` once when the pool is closed. Returns a number for {@link offClose}. */
  onClose(listener: () => void): number {
    return this.#closeListeners.add(listener)
  }

  offClose(id: number): void {
    this.#closeListeners.take(id)
  }

  /**
   * Returns the best open connection, if any: the leader's, a healthy node's, or that of the node that failed
   * longest ago. Connects to a better node in the background.
   */
  ready(): RpcConnection | undefined {
    const nowMs = this.#nowMs
    const { leaderAddress } = this.#endpoints
    if (leaderAddress !== undefined && !this.#endpoints.isTroubled(leaderAddress, nowMs)) {
      const leader = this.#open.get(leaderAddress)
      if (leader !== undefined) return leader.connection
      this.#dialInBackground(leaderAddress)
    }
    let leastTroubled: RpcConnection | undefined
    let leastTroubledMs = Number.POSITIVE_INFINITY
    for (const [address, { connection }] of this.#open) {
      if (!this.#endpoints.isTroubled(address, nowMs)) return connection
      const atMs = this.#endpoints.troubleAtMs(address, nowMs)
      if (atMs >= leastTroubledMs) continue
      leastTroubled = connection
      leastTroubledMs = atMs
    }
    if (leastTroubled !== undefined) this.#dialUntried(nowMs)
    return leastTroubled
  }

  /** Returns the open connection to the leader, if any. Long-lived requests prefer it, as it sees changes first. */
  leaderReady(): RpcConnection | undefined {
    const { leaderAddress } = this.#endpoints
    return leaderAddress === undefined ? undefined : this.#open.get(leaderAddress)?.connection
  }

  readyAt(address: string): RpcConnection | undefined {
    return this.#open.get(address)?.connection
  }

  /** Connects to the node at `address`. Rejects like {@link connect}. */
  async connectTo(address: string): Promise<RpcConnection> {
    try {
      return await this.#dialAndRecordFailure(address)
    } catch (error) {
      throw failureOf(new AggregateError([error]), [address])
    }
  }

  /** Connects to the leader, or to another node if that takes too long. Rejects like {@link connect}. */
  async connectToLeader(): Promise<RpcConnection> {
    const first = this.ready() ?? (await this.connect())
    // The first node has named the leader. Calling `ready` again starts to dial the leader in the background.
    this.ready()
    const opening = this.#opening.get(this.#endpoints.leaderAddress ?? '')
    if (opening !== undefined) await settledWithin(this.#world, opening, leaderWaitMs)
    return this.ready() ?? first
  }

  /**
   * Returns the open connection with the lowest expected latency, for reads that any replica can serve.
   * Connects to all nodes in the background.
   */
  nearest(): RpcConnection | undefined {
    const nowMs = this.#nowMs
    const ownAddress = this.#options.node?.address
    if (
      ownAddress !== undefined &&
      !this.#endpoints.isTroubled(ownAddress, nowMs) &&
      this.#open.has(ownAddress)
    )
      return this.readyAt(ownAddress)
    this.#connectsToAll = true
    let best: RpcConnection | undefined
    let bestCost = Number.POSITIVE_INFINITY
    for (const { connection, load } of this.#open.values()) {
      const cost = load.cost(connection.requestsInFlight, nowMs)
      if (cost >= bestCost) continue
      best = connection
      bestCost = cost
    }
    if (best !== undefined) this.#dialUntried(nowMs)
    return best
  }

  /** Like {@link nearest}, but considers and connects to only these addresses. */
  nearestOf(addresses: readonly string[]): string | undefined {
    const nowMs = this.#nowMs
    let best: string | undefined
    let bestCost = Number.POSITIVE_INFINITY
    for (const address of addresses) {
      const open = this.#open.get(address)
      const isTroubled = open === undefined && this.#endpoints.isTroubled(address, nowMs)
      if (open === undefined && !isTroubled && !this.isClosed) this.#dialInBackground(address)
      const cost =
        open?.load.cost(open.connection.requestsInFlight, nowMs) ?? (isTroubled ? troubledCost : unopenedCost)
      if (cost >= bestCost) continue
      best = address
      bestCost = cost
    }
    return best
  }

  addressOf(node: number): string | undefined {
    return this.#endpoints.addressOf(node)
  }

  /**
   * Returns the handshake latency to a node. If it is not connected, returns `Infinity` and connects, unless
   * that failed recently.
   */
  distanceMs(address: string): number {
    const open = this.#open.get(address)
    if (open === undefined && !this.isClosed && !this.#endpoints.isTroubled(address, this.#nowMs))
      this.#dialInBackground(address)
    return open?.greetingMs ?? Number.POSITIVE_INFINITY
  }

  /** Records the latency of a call, for choosing the nearest node. */
  answered(connection: RpcConnection, latencyMs: number): void {
    this.#open.get(connection.address)?.load.answered(latencyMs, this.#nowMs)
  }

  /** Connects to the first node that responds, or rejects with the most useful error. Callers share one attempt. */
  connect(): Promise<RpcConnection> {
    this.#connecting ??= this.#connectAny().finally(() => {
      this.#connecting = undefined
    })
    return this.#connecting
  }

  /** Prefers other nodes for a while, because this one knows no leader. The connection stays open. */
  avoid(connection: RpcConnection): void {
    this.#endpoints.troubled(connection.address, this.#nowMs)
    this.answered(connection, troubleMs)
  }

  /** Stops using a connection, because its node is unresponsive or has stopped serving. */
  distrust(connection: RpcConnection): void {
    this.#endpoints.troubled(connection.address, this.#nowMs)
    connection.close()
  }

  close(): void {
    if (this.isClosed) return
    this.#abort.abort()
    for (const listener of this.#closeListeners.takeAll()) listener()
    for (const { connection } of [...this.#open.values()]) connection.close()
  }

  async #connectAny(): Promise<RpcConnection> {
    const addresses = this.#endpoints.inOrder(this.#nowMs)
    const open = addresses.map((address) => this.#open.get(address)).find((found) => found !== undefined)
    if (open !== undefined) return open.connection
    try {
      return await dialStaggered(this.#world.timers, addresses, (address) =>
        this.#dialAndRecordFailure(address),
      )
    } catch (cause) {
      throw failureOf(cause as AggregateError, addresses)
    }
  }

  #dialUntried(nowMs: number): void {
    for (const address of this.#endpoints.inOrder(nowMs)) {
      if (this.#open.has(address) || this.#endpoints.isTroubled(address, nowMs)) continue
      if (!this.#endpoints.isWanted(address)) continue
      this.#dialInBackground(address)
    }
  }

  #dialInBackground(address: string): void {
    if (this.#opening.has(address)) return
    this.#dialAndRecordFailure(address).catch(() => undefined)
  }

  async #dialAndRecordFailure(address: string): Promise<RpcConnection> {
    try {
      this.#assertNotForeign(address)
      return await this.#dial(address)
    } catch (error) {
      this.#endpoints.troubled(address, this.#nowMs)
      if (isForeign(error) && !this.#foreign.has(address))
        this.#foreign.set(address, { error, atMs: this.#nowMs })
      throw error
    }
  }

  #assertNotForeign(address: string): void {
    const foreign = this.#foreign.get(address)
    if (foreign === undefined) return
    if (this.#nowMs - foreign.atMs < foreignRetryMs) throw foreign.error
    this.#foreign.delete(address)
  }

  #hello(): Hello {
    const { clusterId, greeting, node } = this.#options
    const identity = node === undefined ? {} : { credentials: node.credentials(), as: node.principal }
    return { kind: 'client', clusterId, from: 0, ...greeting, ...identity }
  }

  #dial(address: string): Promise<RpcConnection> {
    const inFlight = this.#opening.get(address)
    if (inFlight !== undefined) return inFlight
    const startMs = this.#nowMs
    const opening = RpcConnection.open(
      {
        world: this.#world,
        address,
        hello: this.#hello(),
        as: this.#options.node === undefined ? 'client' : 'node',
        onLeader: (leader) => this.#endpoints.leaderIs(leader, address),
        onMembers: (members, version) => this.#learnMembers(members, version),
        onBusy: (excess) => this.onBusy?.(excess, address),
        onClosed: (connection) => {
          if (this.#open.get(address)?.connection === connection) this.#open.delete(address)
        },
      },
      this.#abort.signal,
      connectTimeoutMs,
    ).then((connection) => {
      if (this.#abort.signal.aborted) {
        connection.close()
        throw new AlthingError('closed', 'the store has been closed')
      }
      this.#opened(connection, startMs)
      return connection
    })
    this.#opening.set(address, opening)
    const settled = (): void => void this.#opening.delete(address)
    opening.then(settled, settled)
    return opening
  }

  #opened(connection: RpcConnection, startMs: number): void {
    const nowMs = this.#nowMs
    const ownRegion = this.#options.greeting?.region
    const { region } = connection.welcome
    const isDistant = ownRegion !== undefined && region !== undefined && ownRegion !== region
    const load = new NodeLoad(nowMs - startMs, nowMs, isDistant)
    if (!connection.isClosed)
      this.#open.set(connection.address, { connection, load, greetingMs: nowMs - startMs })
    const { members, membersVersion = 0, leader } = connection.welcome
    this.#learnMembers(members, membersVersion)
    this.#endpoints.leaderIs(leader, connection.address)
    if (this.#connectsToAll) this.#dialUntried(nowMs)
  }

  #learnMembers(members: Parameters<KnownEndpoints['learn']>[0], version: number): void {
    if (!this.#endpoints.learn(members, version)) return
    for (const address of this.#foreign.keys())
      if (!this.#endpoints.isWanted(address)) this.#foreign.delete(address)
    for (const [address, { connection }] of [...this.#open])
      if (!this.#endpoints.isWanted(address)) connection.close()
  }
}

function failureOf({ errors }: AggregateError, addresses: readonly string[]): AlthingError {
  const clusterWide = (errors as unknown[]).find(
    (error): error is AlthingError => isAlthingError(error) && clusterWideErrors.includes(error.code),
  )
  if (clusterWide !== undefined) return clusterWide
  const reasons = [...new Set((errors as unknown[]).map(reasonOf))]
  const problem = `no node of the cluster can be reached (tried ${addresses.join(', ')}): ${reasons.slice(0, maxReasons).join('; ')}`
  return new AlthingError('unavailable', problem, { outcome: 'none', cause: errors.at(-1) })
}

/** The reason without the address, where the error has it separately. Nodes mostly fail for the same reason. */
function reasonOf(error: unknown): string {
  const reason = isAlthingError(error) ? error.details?.['reason'] : undefined
  return typeof reason === 'string' ? reason : (error as Error).message
}

/** Whether the address is foreign: it answered in another protocol. See `NodeNetwork`. */
function isForeign(error: unknown): error is AlthingError {
  return isAlthingError(error, 'unavailable') && error.details?.['isForeign'] === true
}
