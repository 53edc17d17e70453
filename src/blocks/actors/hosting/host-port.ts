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

interface Guest {
  readonly connection: Connection
  readonly readHello: ReadHello
  readonly kind: string
  heardMs: number
  isGone?: boolean
  name?: string
  channel?: Channel
}

const maxGuests = 4_096
const maxHelloBytes = 128
const maxHelloMs = 5_000
const maxQueuedBytes = 256 * 1024 * 1024

/** The connections of other processes to a host, for the time of one lease. Only those who know the host's secret may call. */
export class HostPort {
  readonly #silo: Silo
  readonly #record: HostRecord
  readonly #guests = new Set<Guest>()
  /** Closing one tells another host that this one serves no more. */
  readonly #monitors = new Set<Guest>()
  #sweep: Timer | undefined

  constructor(silo: Silo, record: HostRecord) {
    this.#silo = silo
    this.#record = record
  }

  accept(connection: Connection): void {
    const { world, kind } = this.#silo
    const readHello = receive(world, connection, this.#record)
    const guest: Guest = {
      connection,
      readHello,
      kind: kind.name,
      heardMs: world.clock.monotonicMs(),
    }
    this.#guests.add(guest)
    connection.handle({
      frame: (frame) => this.#onFrame(guest, frame),
      closed: () => this.#drop(guest),
    })
    if (this.#guests.size > maxGuests) {
      // Strangers that hold connections open must not keep callers out.
      this.#drop([...this.#guests].find(({ channel }) => channel === undefined) ?? guest)
    }
    this.#sweepLater()
  }

  close(): void {
    this.#sweep?.cancel()
    for (const guest of [...this.#guests, ...this.#monitors]) {
      guest.channel?.flush()
      this.#drop(guest)
    }
  }

  #drop(guest: Guest): void {
    guest.isGone = true
    this.#guests.delete(guest)
    this.#monitors.delete(guest)
    guest.connection.close()
  }

  #sweepLater(): void {
    const { timers, clock } = this.#silo.world
    this.#sweep ??= timers.after(maxHelloMs, () => {
      this.#sweep = undefined
      const nowMs = clock.monotonicMs()
      for (const guest of this.#guests) if (isSilent(guest, nowMs)) this.#drop(guest)
      if (this.#guests.size > 0) this.#sweepLater()
    })
  }

  #onFrame(guest: Guest, frame: Uint8Array): void {
    if (!this.#guests.has(guest)) return
    const nowMs = this.#silo.world.clock.monotonicMs()
    if (isSilent(guest, nowMs) || guest.connection.queuedBytes > maxQueuedBytes) return this.#drop(guest)
    guest.heardMs = nowMs
    const { channel } = guest
    if (channel === undefined) return this.#onHello(guest, frame)
    const requests = channel.read(frame)
    if (requests === undefined || !requests.every(isRequest)) return this.#drop(guest)
    if (requests.length === 0) channel.ping()
    for (const request of requests)
      this.#silo.partitions.receive(new RemoteRequest(guest, channel, request, nowMs), request[1], request[2])
  }

  #onHello(guest: Guest, frame: Uint8Array): void {
    const hello = frame.length > maxHelloBytes ? undefined : guest.readHello(frame)
    if (hello === undefined) return this.#drop(guest)
    const { name, key, welcome } = hello
    guest.name = byteStringFromBytes(name)
    if (guest.name.startsWith(monitorMark)) return this.#onMonitor(guest, welcome)
    // The caller repeats what it sent on an older connection. The first attempts must not arrive after that.
    for (const other of this.#guests) if (other !== guest && other.name === guest.name) this.#drop(other)
    guest.channel = new Channel(guest.connection, this.#silo.world.timers, 'host', key)
    guest.connection.send(welcome)
  }

  /** Through a proxy the addresses differ, and the proxy's death would look like this host's. */
  #onMonitor(guest: Guest, welcome: Uint8Array): void {
    const isDirect = guest.name === monitorName(guest.connection.localAddress ?? '')
    if (!isDirect || this.#monitors.size >= maxGuests) return this.#drop(guest)
    this.#guests.delete(guest)
    this.#monitors.add(guest)
    guest.connection.send(welcome)
  }
}

function isSilent({ heardMs, channel }: Guest, nowMs: number): boolean {
  return nowMs - heardMs > (channel === undefined ? maxHelloMs : actorLimits.maxSilenceMs)
}

export function isRequest(fields: readonly unknown[]): fields is WireRequest {
  return (
    Number.isSafeInteger(fields[0]) &&
    typeof fields[1] === 'number' &&
    typeof fields[3] === 'string' &&
    typeof fields[4] === 'string' &&
    (fields[5] === 0 || typeof fields[5] === 'string') &&
    typeof fields[6] === 'number' &&
    typeof fields[7] === 'number'
  )
}

class RemoteRequest implements Request {
  readonly isRemote = true
  readonly id: string
  readonly method: string
  readonly input: unknown
  readonly key: string | undefined
  readonly keepMs: number
  readonly isRepeat: boolean
  readonly operation: Operation | undefined
  readonly #guest: Guest
  readonly #channel: Channel
  readonly #number: number
  readonly #deadlineMs: number

  constructor(guest: Guest, channel: Channel, wire: WireRequest, nowMs: number) {
    this.#guest = guest
    this.#channel = channel
    this.#number = wire[0]
    this.id = wire[3]
    this.method = wire[4]
    this.key = wire[5] === 0 ? undefined : wire[5]
    this.keepMs = 1_000 * Math.floor(wire[6] / keepSecondFlag)
    this.isRepeat = (wire[6] & requestFlags.isRepeat) !== 0
    this.#deadlineMs = nowMs + wire[7]
    this.input = wire[9]
    if (typeof wire[8] !== 'string') return
    const remote = parseTraceparent(wire[8])
    this.operation = beginOperation({
      name: 'althing.actors.serve',
      subject: guest.kind,
      kind: 'server',
      remote,
    })
  }

  get caller(): string | undefined {
    return this.#guest.name
  }

  /** Nobody reads the answer once the connection has closed. A caller that still waits sends the call again. */
  get deadlineMs(): number {
    return this.#guest.isGone === true ? 0 : this.#deadlineMs
  }

  serial(): string {
    return `${this.#guest.name}.${this.#number}`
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
