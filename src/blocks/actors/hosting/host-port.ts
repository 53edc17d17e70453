import { detached } from '../../../core/base/async-context.ts'
import { byteStringFromBytes } from '../../../core/base/bytes.ts'
import { parseTraceparent } from '../../../core/contracts/trace-context.ts'
import { beginOperation, type Operation } from '../../../core/contracts/tracing.ts'
import type { Connection, Timer } from '../../../core/contracts/world.ts'
import type { HostRecord } from '../actor-keys.ts'
import { actorLimits, type Request } from '../actor-parts.ts'
import { receive } from '../handshake.ts'
import {
  answers,
  Channel,
  errorJson,
  keepSecondFlag,
  messageJson,
  monitorMark,
  monitorName,
  type ReadHello,
  requestFlags,
  type WireRequest,
} from '../wire.ts'
import type { Silo } from './silo.ts'

interface Peer {
  readonly connection: Connection
  readonly readHello: ReadHello
  /** The name of the actor type. */
  readonly kind: string
  heardMs: number
  isGone?: boolean
  name?: string
  /** Set once the handshake has succeeded. */
  channel?: Channel
}

const maxPeers = 4_096
const maxHelloBytes = 128
const maxHelloMs = 5_000
const maxQueuedBytes = 256 * 1024 * 1024

/** Accepts other processes' calls to a host, during one lease. Only callers that know the host's secret get in. */
export class HostPort {
  readonly #silo: Silo
  readonly #record: HostRecord
  readonly #peers = new Set<Peer>()
  /** Connections of hosts that watch this one. Closing one signals that this host has stopped serving. */
  readonly #monitors = new Set<Peer>()
  #sweep: Timer | undefined

  constructor(silo: Silo, record: HostRecord) {
    this.#silo = silo
    this.#record = record
  }

  accept(connection: Connection): void {
    const { world, kind } = this.#silo
    const readHello = receive(world, connection, this.#record)
    const peer: Peer = { connection, readHello, kind: kind.name, heardMs: world.clock.monotonicMs() }
    this.#peers.add(peer)
    connection.handle({
      frame: (frame) => this.#onFrame(peer, frame),
      closed: () => this.#drop(peer),
    })
    if (this.#peers.size > maxPeers) {
      // Drop a connection without a handshake first, so that strangers cannot keep callers out.
      this.#drop([...this.#peers].find(({ channel }) => channel === undefined) ?? peer)
    }
    this.#sweepLater()
  }

  close(): void {
    this.#sweep?.cancel()
    for (const peer of [...this.#peers, ...this.#monitors]) {
      peer.channel?.flush()
      this.#drop(peer)
    }
  }

  #drop(peer: Peer): void {
    peer.isGone = true
    this.#peers.delete(peer)
    this.#monitors.delete(peer)
    peer.connection.close()
  }

  #sweepLater(): void {
    const { timers, clock } = this.#silo.world
    this.#sweep ??= timers.after(maxHelloMs, () => {
      this.#sweep = undefined
      const nowMs = clock.monotonicMs()
      for (const peer of this.#peers) if (isSilent(peer, nowMs)) this.#drop(peer)
      if (this.#peers.size > 0) this.#sweepLater()
    })
  }

  /** A peer's first frame is its hello. Each later one is a list of requests, and an empty list is a ping. */
  #onFrame(peer: Peer, frame: Uint8Array): void {
    if (!this.#peers.has(peer)) return
    const nowMs = this.#silo.world.clock.monotonicMs()
    if (isSilent(peer, nowMs) || peer.connection.queuedBytes > maxQueuedBytes) return this.#drop(peer)
    peer.heardMs = nowMs
    const { channel } = peer
    if (channel === undefined) return this.#onHello(peer, frame)
    const requests = channel.read(frame)
    if (requests === undefined || !requests.every(isRequest)) return this.#drop(peer)
    if (requests.length === 0) channel.ping()
    for (const request of requests) {
      const { 1: partition, 2: token } = request
      this.#silo.partitions.receive(new RemoteRequest(peer, channel, request, nowMs), partition, token)
    }
  }

  #onHello(peer: Peer, frame: Uint8Array): void {
    const hello = frame.length > maxHelloBytes ? undefined : peer.readHello(frame)
    if (hello === undefined) return this.#drop(peer)
    const { name, key, welcome } = hello
    peer.name = byteStringFromBytes(name)
    if (peer.name.startsWith(monitorMark)) return this.#onMonitor(peer, welcome)
    // The caller resends its calls from an older connection. The first copies must not arrive after that.
    for (const other of this.#peers) if (other !== peer && other.name === peer.name) this.#drop(other)
    peer.channel = new Channel(peer.connection, this.#silo.world.timers, 'host', key)
    peer.connection.send(welcome)
  }

  /** Accepts only a direct monitor. Through a proxy, the proxy's death would look like this host's. */
  #onMonitor(peer: Peer, welcome: Uint8Array): void {
    const isDirect = peer.name === monitorName(peer.connection.localAddress ?? '')
    if (!isDirect || this.#monitors.size >= maxPeers) return this.#drop(peer)
    this.#peers.delete(peer)
    this.#monitors.add(peer)
    peer.connection.send(welcome)
  }
}

function isSilent({ heardMs, channel }: Peer, nowMs: number): boolean {
  return nowMs - heardMs > (channel === undefined ? maxHelloMs : actorLimits.maxSilenceMs)
}

export function isRequest(fields: readonly unknown[]): fields is WireRequest {
  const [number, partition, , id, method, key, flags, leftMs] = fields
  return (
    Number.isSafeInteger(number) &&
    typeof partition === 'number' &&
    typeof id === 'string' &&
    typeof method === 'string' &&
    (key === 0 || typeof key === 'string') &&
    typeof flags === 'number' &&
    typeof leftMs === 'number'
  )
}

/** A call from another process. */
class RemoteRequest implements Request {
  readonly isRemote = true
  readonly id: string
  readonly method: string
  readonly input: unknown
  readonly key: string | undefined
  readonly keepMs: number
  readonly isRepeat: boolean
  readonly operation: Operation | undefined
  readonly #peer: Peer
  readonly #channel: Channel
  readonly #number: number
  readonly #deadlineMs: number

  constructor(peer: Peer, channel: Channel, wire: WireRequest, nowMs: number) {
    const [number, , , id, method, key, flags, leftMs, traceparent, input] = wire
    this.#peer = peer
    this.#channel = channel
    this.#number = number
    this.id = id
    this.method = method
    this.key = key === 0 ? undefined : key
    this.keepMs = 1_000 * Math.floor(flags / keepSecondFlag)
    this.isRepeat = (flags & requestFlags.isRepeat) !== 0
    this.#deadlineMs = nowMs + leftMs
    this.input = input
    if (typeof traceparent !== 'string') return
    const remote = parseTraceparent(traceparent)
    const name = 'althing.actors.serve'
    this.operation = beginOperation({ name, subject: peer.kind, kind: 'server', remote })
  }

  get caller(): string | undefined {
    return this.#peer.name
  }

  /** Nobody reads the answer once the connection has closed. A caller that still waits sends the call again. */
  get deadlineMs(): number {
    return this.#peer.isGone === true ? 0 : this.#deadlineMs
  }

  serial(): string {
    return `${this.#peer.name}.${this.#number}`
  }

  around(work: () => unknown): unknown {
    const { operation } = this
    return detached(operation === undefined ? work : () => operation.run(work))
  }

  succeed(result: unknown, json: string | undefined): void {
    try {
      this.#reply(answers.succeeded, json ?? messageJson('the result', result))
    } catch (error) {
      this.fail(error)
    }
  }

  fail(error: unknown): void {
    this.operation?.end('failed', error)
    this.#reply(answers.failed, errorJson(error))
  }

  refuse(error: unknown): void {
    this.operation?.end('failed', error)
    this.#reply(answers.refused, errorJson(error))
  }

  again(mayBeStored: boolean): void {
    this.#reply(mayBeStored ? answers.mayBeStored : answers.again, '')
  }

  #reply(answer: number, json: string): void {
    this.operation?.end('succeeded')
    this.#channel.send(json === '' ? `[${this.#number},${answer}]` : `[${this.#number},${answer},${json}]`)
  }
}
