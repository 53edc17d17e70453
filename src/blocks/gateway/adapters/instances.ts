import { parseAddress } from '../../../core/contracts/address.ts'
import { type ConnectionOwner, InstanceConnection } from './connection.ts'

/** Shorter than most servers' keep-alive timeout (5 s in Node.js), since a request that races with a close fails. */
const idleMs = 4_000
/** An idle connection is kept for this share of the keep-alive timeout that the instance announces. */
const idleShare = 0.8

/** A request that waits for a free connection. */
export interface ConnectionWaiter {
  assigned(connection: InstanceConnection): void
}

/** The pool of connections to one instance. It reuses the most recent one first, so that the others can expire. */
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

  /** Returns a connection, or `undefined` if all are busy. `waiter` then gets the next free one. */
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

  /** Opens a connection outside the pool's limit, for a request that may become a tunnel. */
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

  /** Closes all connections, including busy ones. */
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
    for (const connection of this.#idle) if (connection.idleUntilMs <= nowMs) connection.destroy()
    this.#idle = this.#idle.filter(({ idleUntilMs }) => idleUntilMs > nowMs)
    if (this.#idle.length > 0) this.#sweep = setTimeout(() => this.#closeExpired(), idleMs / 4).unref()
  }
}

/** The gateway's connection pools, one for each instance. */
export class InstanceConnections {
  readonly #maxConnections: number
  readonly #maxHeadBytes: number
  readonly #instances = new Map<string, Instance>()

  /** `maxConnections` applies to each instance. Beyond it, requests wait. */
  constructor(maxConnections: number, maxReplyHeadBytes: number) {
    this.#maxConnections = maxConnections
    this.#maxHeadBytes = maxReplyHeadBytes
  }

  /** Returns the pool for an address. Throws `invalid-argument` if the address is malformed. */
  to(address: string): Instance {
    const known = this.#instances.get(address)
    if (known !== undefined) return known
    const { host, port } = parseAddress(address)
    const instance = new Instance(host, port, this.#maxConnections, this.#maxHeadBytes)
    this.#instances.set(address, instance)
    return instance
  }

  /** Call this when an idle connection was found closed, since the others may be about to close too. */
  closeIdle(address: string): void {
    this.#instances.get(address)?.closeIdle()
  }

  /** Drops the pools of all other addresses. Idle connections close now, and busy ones after their reply. */
  retain(addresses: ReadonlySet<string>): void {
    for (const [address, instance] of this.#instances) {
      if (addresses.has(address)) continue
      this.#instances.delete(address)
      instance.retire()
    }
  }

  close(): void {
    for (const instance of this.#instances.values()) instance.close()
    this.#instances.clear()
  }
}
