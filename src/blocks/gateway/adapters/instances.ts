import { parseAddress } from '../../../core/contracts/address.ts'
import { type ConnectionOwner, InstanceConnection } from './connection.ts'

/** Shorter than most servers keep an idle connection (5 s in Node.js): a request that meets the close of its connection is lost. */
const idleMs = 4_000
/** Of the time that an instance names. */
const idleShare = 0.8

/** Who waits for a connection. */
export interface ConnectionWaiter {
  assigned(connection: InstanceConnection): void
}

/** The kept connections to one instance. The one that was used last is used first, so that the others may close. */
export class Instance implements ConnectionOwner {
  readonly host: string
  readonly port: number
  readonly #maxConnections: number
  readonly #maxHeadBytes: number
  readonly #all = new Set<InstanceConnection>()
  #idle: InstanceConnection[] = []
  readonly #waiting = new Set<ConnectionWaiter>()
  #sweep: NodeJS.Timeout | undefined
  #isRetired = false

  constructor(host: string, port: number, maxConnections: number, maxHeadBytes: number) {
    this.host = host
    this.port = port
    this.#maxConnections = maxConnections
    this.#maxHeadBytes = maxHeadBytes
  }

  /** `undefined`: all are busy, and `waiter` is given the next one. */
  take(waiter: ConnectionWaiter): InstanceConnection | undefined {
    const nowMs = performance.now()
    for (let idle = this.#idle.pop(); idle !== undefined; idle = this.#idle.pop()) {
      if (idle.idleUntilMs > nowMs && !idle.socket.destroyed) return idle
      idle.destroy()
    }
    if (this.#all.size < this.#maxConnections) return this.#open(false)
    this.#waiting.add(waiter)
    return undefined
  }

  /** A new one that does not count, for a request that may turn it into a tunnel. */
  open(): InstanceConnection {
    return this.#open(true)
  }

  forget(waiter: ConnectionWaiter): void {
    this.#waiting.delete(waiter)
  }

  closeIdle(): void {
    for (const connection of this.#idle.splice(0)) connection.destroy()
  }

  /** Closes idle connections now, and busy ones after their reply. */
  retire(): void {
    this.#isRetired = true
    this.closeIdle()
  }

  /** Cuts everything. */
  close(): void {
    this.retire()
    clearTimeout(this.#sweep)
    for (const { socket } of this.#all) socket.destroy()
  }

  released(connection: InstanceConnection): void {
    const [next] = this.#waiting
    if (next !== undefined) {
      this.#waiting.delete(next)
      next.assigned(connection)
      return
    }
    if (this.#isRetired) {
      connection.destroy()
      return
    }
    connection.idleUntilMs = performance.now() + Math.min(idleMs, connection.maxIdleMs * idleShare)
    this.#idle.push(connection)
    this.#sweep ??= setTimeout(() => this.#closeExpired(), idleMs).unref()
  }

  closed(connection: InstanceConnection): void {
    this.#all.delete(connection)
    const [next] = this.#waiting
    if (next === undefined || this.#all.size >= this.#maxConnections) return
    this.#waiting.delete(next)
    next.assigned(this.#open(false))
  }

  #open(isTunnel: boolean): InstanceConnection {
    const connection = new InstanceConnection(this, this.#maxHeadBytes, this, isTunnel)
    if (!isTunnel) this.#all.add(connection)
    return connection
  }

  #closeExpired(): void {
    this.#sweep = undefined
    const nowMs = performance.now()
    const kept: InstanceConnection[] = []
    for (const connection of this.#idle) {
      if (connection.idleUntilMs > nowMs) kept.push(connection)
      else connection.destroy()
    }
    this.#idle = kept
    if (kept.length > 0) this.#sweep = setTimeout(() => this.#closeExpired(), idleMs / 4).unref()
  }
}

/** The kept connections to all instances. */
export class InstanceConnections {
  readonly #maxConnections: number
  readonly #maxHeadBytes: number
  readonly #instances = new Map<string, Instance>()

  /** `maxConnections`: to one instance; past it requests wait. */
  constructor(maxConnections: number, maxReplyHeadBytes: number) {
    this.#maxConnections = maxConnections
    this.#maxHeadBytes = maxReplyHeadBytes
  }

  /** Throws `invalid-argument` when the address cannot be one. */
  to(address: string): Instance {
    const known = this.#instances.get(address)
    if (known !== undefined) return known
    const { host, port } = parseAddress(address)
    const instance = new Instance(host, port, this.#maxConnections, this.#maxHeadBytes)
    this.#instances.set(address, instance)
    return instance
  }

  /** One idle connection was found closed: the others may be about to close too. */
  closeIdle(address: string): void {
    this.#instances.get(address)?.closeIdle()
  }

  /** Closes the connections to all others: idle ones now, busy ones after their reply. */
  retain(addresses: ReadonlySet<string>): void {
    for (const [address, instance] of this.#instances) {
      if (addresses.has(address)) continue
      this.#instances.delete(address)
      instance.retire()
    }
  }

  /** Cuts everything. */
  close(): void {
    for (const instance of this.#instances.values()) instance.close()
    this.#instances.clear()
  }
}
