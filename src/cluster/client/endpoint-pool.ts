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
  /** `host:port` of one or more nodes; the others are learnt from them. */
  readonly endpoints: readonly string[]
  /** Checked against the nodes' own; empty: any. */
  readonly clusterId: string
  /** What each node is shown besides: the group wanted, and so on. */
  readonly greeting?: Greeting
  /** For a node that speaks for a caller: what it shows of itself, asked for at each dial. */
  readonly node?: NodeSpeaker
}

interface OpenEndpoint {
  readonly connection: RpcConnection
  readonly load: NodeLoad
  readonly greetingMs: number
}

const connectTimeoutMs = 1_500
/** A watch is set at another node when the leader's connection takes longer. */
const leaderWaitMs = 100
/** Whoever speaks something else than Althing (the HTTP face of a node, for one) is not called again for so long. */
const foreignRestMs = 5_000

/** Of the reasons why nodes cannot be reached so many are told. */
const maxReasons = 3

/** What one node says to a caller that the others would say too: it tells more than that another could not be reached. */
const telling: readonly ErrorCode[] = [
  'incompatible-peer',
  'unauthenticated',
  'permission-denied',
  'not-found',
]

/**
 * A client's connections to a cluster: at most one per node, opened on demand. The pool follows membership
 * changes.
 */
export class EndpointPool {
  /** @internal */
  healthSlot: HealthSlot | undefined
  /** Called when a node reports that it is busy, so that the client can send fewer requests. */
  onBusy: ((excess: number, address: string) => void) | undefined
  readonly #options: EndpointPoolOptions
  readonly #world: World
  readonly #abort = sharedAbortController()
  readonly #known: KnownEndpoints
  readonly #open = new Map<string, OpenEndpoint>()
  readonly #opening = new Map<string, Promise<RpcConnection>>()
  readonly #foreign = new Map<string, { readonly error: AlthingError; readonly atMs: number }>()
  readonly #closeListeners = new SlotTable<() => void>()
  #connecting: Promise<RpcConnection> | undefined
  /** Some call may be served by any node: then there should be a choice. */
  #wantsAll = false

  constructor(options: EndpointPoolOptions) {
    this.#options = options
    this.#world = options.world
    this.#known = new KnownEndpoints(options.endpoints)
  }

  get leader(): number {
    return this.#known.leader
  }

  /** The addresses of the known nodes, in the order in which they would be tried. */
  get addresses(): readonly string[] {
    return this.#known.inOrder(this.#nowMs)
  }

  /** Whether the cluster has only one member. */
  get isAlone(): boolean {
    return this.#known.isAlone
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
    const { leaderAddress } = this.#known
    if (leaderAddress !== undefined && !this.#known.isTroubled(leaderAddress, nowMs)) {
      const leader = this.#open.get(leaderAddress)
      if (leader !== undefined) return leader.connection
      this.#dialInBackground(leaderAddress)
    }
    let oldest: RpcConnection | undefined
    let oldestMs = Number.POSITIVE_INFINITY
    for (const [address, { connection }] of this.#open) {
      const atMs = this.#known.troubleAtMs(address, nowMs)
      if (atMs === Number.NEGATIVE_INFINITY) return connection
      if (atMs >= oldestMs) continue
      oldest = connection
      oldestMs = atMs
    }
    if (oldest !== undefined) this.#dialUntried(nowMs)
    return oldest
  }

  /**
   * Returns the open connection to the leader, if any. Long-lived requests prefer it, since the leader sees
   * changes first.
   */
  leaderReady(): RpcConnection | undefined {
    const { leaderAddress } = this.#known
    return leaderAddress === undefined ? undefined : this.#open.get(leaderAddress)?.connection
  }

  readyAt(address: string): RpcConnection | undefined {
    return this.#open.get(address)?.connection
  }

  /** Connects to the node at `address`. Rejects like {@link connect}. */
  async connectTo(address: string): Promise<RpcConnection> {
    try {
      return await this.#dialOrNote(address)
    } catch (error) {
      throw failureOf(new AggregateError([error]), [address])
    }
  }

  /** Connects to the leader, or to another node if that takes too long. Rejects like {@link connect}. */
  async connectToLeader(): Promise<RpcConnection> {
    const first = this.ready() ?? (await this.connect())
    // From the first node the leader is known: now it is dialled.
    this.ready()
    const opening = this.#opening.get(this.#known.leaderAddress ?? '')
    if (opening !== undefined) await settledWithin(this.#world, opening, leaderWaitMs)
    return this.ready() ?? first
  }

  /**
   * Returns the open connection with the lowest expected latency, for reads that any replica can serve.
   * Connects to all nodes in the background.
   */
  nearest(): RpcConnection | undefined {
    const nowMs = this.#nowMs
    const own = this.#options.node?.address
    if (own !== undefined && !this.#known.isTroubled(own, nowMs) && this.#open.has(own))
      return this.readyAt(own)
    this.#wantsAll = true
    let best: RpcConnection | undefined
    let bestCost = Number.POSITIVE_INFINITY
    for (const { connection, load } of this.#open.values()) {
      const cost = load.cost(connection.requestsUnderWay, nowMs)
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
      const isTroubled = open === undefined && this.#known.isTroubled(address, nowMs)
      if (open === undefined && !isTroubled && !this.isClosed) this.#dialInBackground(address)
      const cost =
        open?.load.cost(open.connection.requestsUnderWay, nowMs) ?? Number.MAX_VALUE / (isTroubled ? 1 : 2)
      if (cost >= bestCost) continue
      best = address
      bestCost = cost
    }
    return best
  }

  addressOf(node: number): string | undefined {
    return this.#known.addressOf(node)
  }

  /**
   * Returns the handshake latency to a node. If it is not connected, returns `Infinity` and connects, unless
   * that failed recently.
   */
  distanceMs(address: string): number {
    const open = this.#open.get(address)
    if (open === undefined && !this.isClosed && !this.#known.isTroubled(address, this.#nowMs))
      this.#dialInBackground(address)
    return open?.greetingMs ?? Number.POSITIVE_INFINITY
  }

  /** Records the latency of a call, for choosing the nearest node. */
  answered(connection: RpcConnection, latencyMs: number): void {
    this.#open.get(connection.address)?.load.answered(latencyMs, this.#nowMs)
  }

  /**
   * Connects to the first node that responds, or rejects with the most informative error. Concurrent callers
   * share one attempt.
   */
  connect(): Promise<RpcConnection> {
    this.#connecting ??= this.#connectAny().finally(() => {
      this.#connecting = undefined
    })
    return this.#connecting
  }

  /** Prefers other nodes for a while, because this one knows no leader. The connection stays open. */
  avoid(connection: RpcConnection): void {
    this.#known.troubled(connection.address, this.#nowMs)
    this.answered(connection, troubleMs)
  }

  /** Stops using a connection, because its node is unresponsive or has stopped serving. */
  distrust(connection: RpcConnection): void {
    this.#known.troubled(connection.address, this.#nowMs)
    connection.close()
  }

  close(): void {
    if (this.isClosed) return
    this.#abort.abort()
    for (const listener of this.#closeListeners.takeAll()) listener()
    for (const { connection } of [...this.#open.values()]) connection.close()
  }

  async #connectAny(): Promise<RpcConnection> {
    const addresses = this.#known.inOrder(this.#nowMs)
    const open = addresses.map((address) => this.#open.get(address)).find((found) => found !== undefined)
    if (open !== undefined) return open.connection
    try {
      return await dialStaggered(this.#world.timers, addresses, (address) => this.#dialOrNote(address))
    } catch (cause) {
      throw failureOf(cause as AggregateError, addresses)
    }
  }

  #dialUntried(nowMs: number): void {
    for (const address of this.#known.inOrder(nowMs)) {
      if (this.#open.has(address) || this.#known.isTroubled(address, nowMs)) continue
      if (!this.#known.isWanted(address)) continue
      this.#dialInBackground(address)
    }
  }

  #dialInBackground(address: string): void {
    if (this.#opening.has(address)) return
    this.#dialOrNote(address).catch(() => undefined)
  }

  async #dialOrNote(address: string): Promise<RpcConnection> {
    try {
      this.#assertNotForeign(address)
      return await this.#dial(address)
    } catch (error) {
      this.#known.troubled(address, this.#nowMs)
      if (isForeign(error) && !this.#foreign.has(address))
        this.#foreign.set(address, { error, atMs: this.#nowMs })
      throw error
    }
  }

  #assertNotForeign(address: string): void {
    const found = this.#foreign.get(address)
    if (found === undefined) return
    if (this.#nowMs - found.atMs < foreignRestMs) throw found.error
    this.#foreign.delete(address)
  }

  #hello(): Hello {
    const { clusterId, greeting, node } = this.#options
    const spoken = node === undefined ? {} : { credentials: node.credentials(), as: node.principal }
    return { kind: 'client', clusterId, from: 0, ...greeting, ...spoken }
  }

  #dial(address: string): Promise<RpcConnection> {
    const under = this.#opening.get(address)
    if (under !== undefined) return under
    const startMs = this.#nowMs
    const opening = RpcConnection.open(
      {
        world: this.#world,
        address,
        hello: this.#hello(),
        as: this.#options.node === undefined ? 'client' : 'node',
        onLeader: (leader) => this.#known.leaderIs(leader, address),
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
    const own = this.#options.greeting?.region
    const { region } = connection.welcome
    const isDistant = own !== undefined && region !== undefined && own !== region
    const load = new NodeLoad(nowMs - startMs, nowMs, isDistant)
    if (!connection.isClosed)
      this.#open.set(connection.address, { connection, load, greetingMs: nowMs - startMs })
    const { members, membersVersion = 0, leader } = connection.welcome
    this.#learnMembers(members, membersVersion)
    this.#known.leaderIs(leader, connection.address)
    if (this.#wantsAll) this.#dialUntried(nowMs)
  }

  #learnMembers(members: Parameters<KnownEndpoints['learn']>[0], version: number): void {
    if (!this.#known.learn(members, version)) return
    for (const address of this.#foreign.keys())
      if (!this.#known.isWanted(address)) this.#foreign.delete(address)
    for (const [address, { connection }] of [...this.#open])
      if (!this.#known.isWanted(address)) connection.close()
  }
}

function failureOf({ errors }: AggregateError, addresses: readonly string[]): AlthingError {
  const found = (errors as unknown[]).find(
    (error): error is AlthingError => isAlthingError(error) && telling.includes(error.code),
  )
  if (found !== undefined) return found
  const reasons = [...new Set((errors as unknown[]).map(reasonOf))]
  const problem = `no node of the cluster can be reached (tried ${addresses.join(', ')}): ${reasons.slice(0, maxReasons).join('; ')}`
  return new AlthingError('unavailable', problem, { outcome: 'none', cause: errors.at(-1) })
}

/** Without the address, where the network tells the two apart: nodes mostly fail for the same reason. */
function reasonOf(error: unknown): string {
  const reason = isAlthingError(error) ? error.details?.['reason'] : undefined
  return typeof reason === 'string' ? reason : (error as Error).message
}

/** What answered there does not speak the protocol; see `NodeNetwork`. */
function isForeign(error: unknown): error is AlthingError {
  return isAlthingError(error, 'unavailable') && error.details?.['isForeign'] === true
}
