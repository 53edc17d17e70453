import type { MachineSigns } from './presence-port.ts'
import type { SimulatedDatagramSocket } from './datagram-port.ts'
import { NetworkLinks, type LinkConditions, type NetworkRule } from './network-links.ts'
import type { SeededRandom } from './seeded-random.ts'
import type { Carrier, SimulatedConnection } from './simulated-connection.ts'
import type { SimulatedLoop } from './simulated-loop.ts'
import type { Simulation } from './simulation.ts'

/** Ends one fault of the network. Idempotent. */
export type Undo = () => void

/** One listening address. */
export interface ListeningSocket {
  /**
   * The accepted peer keys, by id. If absent, callers' keys are ignored, so that a simulated proxy can
   * forward frames.
   */
  readonly peerKeys?: ReadonlyMap<string, unknown> | undefined
  readonly loop: SimulatedLoop
  /** Delivers an incoming connection. Returns false if the backlog is full. */
  accept(connection: SimulatedConnection): boolean
}

/**
 * The simulated network. A partition stalls connections instead of closing them. Unless it heals, each end
 * times out after between `giveUpMsMin` and `giveUpMsMax`.
 */
export class SimulatedNetwork implements Carrier {
  readonly links = new NetworkLinks()
  readonly random: SeededRandom
  /** The minimum time before a partitioned connection times out, in milliseconds. Default: 8,000. */
  giveUpMsMin = 8_000
  /** The maximum time before a partitioned connection times out, in milliseconds. Default: 20,000. */
  giveUpMsMax = 20_000
  readonly #simulation: Simulation
  readonly #connections = new Set<SimulatedConnection>()
  /** For each end that is cut off from its peer: the function that cancels its timeout. */
  readonly #giveUps = new Map<SimulatedConnection, () => void>()
  readonly #sockets = new Map<string, ListeningSocket>()
  readonly #datagramSockets = new Map<string, SimulatedDatagramSocket>()
  readonly #signs = new Map<string, MachineSigns>()
  readonly #darkHosts = new Set<string>()
  readonly #refusingHosts = new Map<string, number>()
  readonly #freePorts = new Map<string, number>()

  /** Creates a network. Each simulation already has one, as `simulation.network`. */
  constructor(simulation: Simulation) {
    this.#simulation = simulation
    this.random = simulation.random('network')
  }

  /** Connections with at least one open end, counted once. */
  get connectionCount(): number {
    return this.#connections.size / 2
  }

  /** Returns the current conditions of the link from one host to another. */
  link(from: string, to: string): LinkConditions {
    return this.links.get(from, to)
  }

  /** Changes the conditions of all links between different machines, until changed again. */
  setBase(conditions: Partial<LinkConditions>): void {
    this.links.setBase(conditions)
  }

  /** Applies a network rule. Returns a function that removes it. */
  impair(rule: NetworkRule): Undo {
    this.links.add(rule)
    this.#linksChanged()
    return () => {
      if (this.links.remove(rule)) this.#linksChanged()
    }
  }

  /** Blocks all traffic between two groups of hosts. Returns a function that heals the partition. */
  partition(group: readonly string[], others: readonly string[]): Undo {
    const undoThere = this.blockOneWay(group, others)
    const undoBack = this.blockOneWay(others, group)
    return () => {
      undoThere()
      undoBack()
    }
  }

  /** Blocks traffic in one direction only. Returns a function that unblocks it. */
  blockOneWay(from: readonly string[], to: readonly string[]): Undo {
    const conditions = { isBlocked: true }
    return this.impair({ from: (host) => from.includes(host), to: (host) => to.includes(host), conditions })
  }

  /** Cuts one machine off from all others. */
  isolate(host: string): Undo {
    const conditions = { isBlocked: true }
    const undoOut = this.impair({ from: (name) => name === host, to: () => true, conditions })
    const undoIn = this.impair({ from: () => true, to: (name) => name === host, conditions })
    return () => {
      undoOut()
      undoIn()
    }
  }

  /** Makes a host refuse new connections, but keeps existing ones. Returns a function that undoes this. */
  refuseConnections(host: string): Undo {
    this.#refusingHosts.set(host, (this.#refusingHosts.get(host) ?? 0) + 1)
    let isUndone = false
    return () => {
      if (!isUndone) this.#refusingHosts.set(host, (this.#refusingHosts.get(host) ?? 1) - 1)
      isUndone = true
    }
  }

  /**
   * Breaks all connections between hosts `a` and `b`, or all of `a`'s if `b` is omitted, and returns their
   * number. Frames in flight may be lost. Each end notices within `maxLearnMs` milliseconds (default: 1,000).
   */
  breakConnections(a: string, b?: string, maxLearnMs = 1_000): number {
    let endCount = 0
    for (const side of [...this.#connections]) {
      if (side.isClosed || !joins(side, a, b)) continue
      endCount++
      const arrivedUs = side.peer?.sever() ?? 0
      const leastUs = Math.max(0, arrivedUs - this.#simulation.nowUs)
      side.learnBroken(leastUs + this.random.integer(0, Math.ceil(maxLearnMs * 1000)), 'broken')
    }
    return Math.ceil(endCount / 2)
  }

  /** Removes all injected network faults. Conditions set with `setBase` stay. */
  heal(): void {
    this.links.removeAll()
    this.#refusingHosts.clear()
    this.#linksChanged()
  }

  /** Registers the two ends of a new connection. */
  add(client: SimulatedConnection, server: SimulatedConnection): void {
    this.#connections.add(client)
    this.#connections.add(server)
    this.#checkGiveUp(client)
    this.#checkGiveUp(server)
  }

  /** Stops tracking a closed connection. */
  forget(side: SimulatedConnection): void {
    for (const end of [side, side.peer]) {
      if (end === undefined) continue
      this.#connections.delete(end)
      this.#cancelGiveUp(end)
    }
  }

  /** Binds a socket to its address. Returns false if the address is in use. */
  listen(address: string, socket: ListeningSocket): boolean {
    if (this.#sockets.has(address)) return false
    this.#sockets.set(address, socket)
    return true
  }

  /** Releases a socket's address. */
  unlisten(address: string): void {
    this.#sockets.delete(address)
  }

  /** Returns the socket that accepts connections at an address, if any. */
  socketAt(address: string, host: string): ListeningSocket | undefined {
    return (this.#refusingHosts.get(host) ?? 0) > 0 ? undefined : this.#sockets.get(address)
  }

  /** Binds a socket to its address. Returns false if the address is in use. */
  bind(socket: SimulatedDatagramSocket): boolean {
    if (this.#datagramSockets.has(socket.address)) return false
    this.#datagramSockets.set(socket.address, socket)
    return true
  }

  /** Releases a socket's address. */
  unbind(socket: SimulatedDatagramSocket): void {
    this.#datagramSockets.delete(socket.address)
  }

  /** Returns the datagram socket bound to an address, if any. */
  datagramSocketAt(address: string): SimulatedDatagramSocket | undefined {
    return this.#datagramSockets.get(address)
  }

  /** Allocates an unused port on a host. */
  freePort(host: string): number {
    let port = this.#freePorts.get(host) ?? 49_152
    while (this.#sockets.has(`${host}:${port}`) || this.#datagramSockets.has(`${host}:${port}`)) port++
    this.#freePorts.set(host, port >= 65_535 ? 49_152 : port + 1)
    return port
  }

  /** Whether a host has lost power, and has not restarted. */
  isDark(host: string): boolean {
    return this.#darkHosts.has(host)
  }

  /** @internal The signs that processes have left on a host. */
  signsOn(host: string): MachineSigns {
    if (!this.#signs.has(host)) this.#signs.set(host, new Map())
    return this.#signs.get(host) as MachineSigns
  }

  /** Marks a host as having lost power. */
  hostWentDark(host: string): void {
    this.#darkHosts.add(host)
    for (const [sign, state] of this.signsOn(host)) if (state === 'dead') this.signsOn(host).delete(sign)
    for (const side of [...this.#connections]) this.#checkGiveUp(side)
  }

  /** Marks a machine as up again, and resets its peers' half-open connections. */
  hostStarted(host: string): void {
    if (!this.#darkHosts.delete(host)) return
    for (const side of [...this.#connections]) {
      const isOrphan = side.options.remoteHost === host && side.peer?.isMute === true
      if (isOrphan) side.learnBroken(this.random.integer(100, 1_000_000), 'reset by the peer')
    }
  }

  #linksChanged(): void {
    for (const side of [...this.#connections]) {
      side.resumeStalled()
      this.#checkGiveUp(side)
      this.#resetOrphan(side)
    }
  }

  /** Resets a connection whose other end has closed, and could not say so while the link was blocked. */
  #resetOrphan(side: SimulatedConnection): void {
    const { peer } = side
    if (side.isClosed || peer === undefined || !peer.isClosed || peer.isMute || peer.hasStalled) return
    if (!this.#isCut(side)) side.learnBroken(this.random.integer(100, 1_000_000), 'reset by the peer')
  }

  #isCut(side: SimulatedConnection): boolean {
    const { localHost, remoteHost } = side.options
    if (this.#darkHosts.has(remoteHost) && side.peer?.isMute === true) return true
    return this.link(localHost, remoteHost).isBlocked || this.link(remoteHost, localHost).isBlocked
  }

  /** Starts the timeout of a connection's end while it is cut off from its peer, and cancels that once it is not. */
  #checkGiveUp(side: SimulatedConnection): void {
    if (side.isClosed || !this.#isCut(side)) return this.#cancelGiveUp(side)
    if (this.#giveUps.has(side)) return
    const delayMs = this.random.integer(this.giveUpMsMin, this.giveUpMsMax)
    const cancel = this.#simulation.after(delayMs, () => {
      this.#giveUps.delete(side)
      side.sever()
      side.learnBroken(0, 'the other side does not answer')
    })
    this.#giveUps.set(side, cancel)
  }

  #cancelGiveUp(side: SimulatedConnection): void {
    this.#giveUps.get(side)?.()
    this.#giveUps.delete(side)
  }
}

function joins(side: SimulatedConnection, a: string, b: string | undefined): boolean {
  const { localHost, remoteHost } = side.options
  if (b === undefined) return localHost === a || remoteHost === a
  return (localHost === a && remoteHost === b) || (localHost === b && remoteHost === a)
}
