import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { onTestFinished } from 'vitest'
import { parseAddress } from '../../core/contracts/address.ts'
import { EndpointFixture, type EndpointFixtureOptions } from '../endpoints/endpoint-fixture.test-support.ts'
import { FrameSplitter, type Jute, JuteReader, type JuteValue, JuteWriter } from './jute.ts'
import {
  type ConnectRequest,
  connectReply,
  connectRequest,
  errorNumbers,
  eventTypes,
  type OperationName,
  operations,
  type ReplyOf,
  type RequestOf,
  replyHeader,
  requestHeader,
  specialXids,
  watcherEvent,
} from './records.ts'

export const longWait = { timeout: 60_000 }
const openAcl = [{ perms: 31, scheme: 'world', id: 'anyone' }]

export interface WireAnswer<Body> {
  /** `connectionLoss` if the connection ended first. */
  readonly error: string
  readonly zxid: number
  readonly body: Body | undefined
}

function nameIn(table: Readonly<Record<string, number>>, value: number): string {
  return Object.keys(table).find((name) => table[name] === value) ?? String(value)
}

export async function openBed(options: EndpointFixtureOptions = {}): Promise<EndpointFixture> {
  const bed = await EndpointFixture.open({ endpoints: ['zookeeper'], ...options })
  onTestFinished(() => bed.close())
  return bed
}

export function dial(bed: EndpointFixture, index = 0): Socket {
  const socket = connect({ ...parseAddress(bed.address('zookeeper', index)), noDelay: true })
  socket.on('error', () => {})
  onTestFinished(() => void socket.destroy())
  return socket
}

export function sayWord(bed: EndpointFixture, word: string, index = 0): Promise<string> {
  return text(dial(bed, index).end(`${word}\n`))
}

/** A client that does nothing by itself: no ping and no reconnection. */
export class WireClient {
  /** Events as `created /path`, and answers as the name of their operation, in the order of the connection. */
  readonly heard: string[] = []
  readonly socket: Socket
  readonly closed: Promise<unknown>
  /** `undefined`: the connection was closed without one. */
  welcome: JuteValue<typeof connectReply> | undefined
  lastZxid = 0
  readonly #greeted = Promise.withResolvers<void>()
  readonly #calls: { xid: number; op: OperationName; resolve(answer: WireAnswer<never>): void }[] = []
  #xid = 0

  static async open(socket: Socket, hello: Partial<ConnectRequest> = {}): Promise<WireClient> {
    const client = new WireClient(socket)
    const fresh = { protocolVersion: 0, lastZxidSeen: 0, timeoutMs: 120_000, sessionId: 0n, password: null }
    const request = { ...fresh, readOnly: false, ...hello }
    socket.write(new JuteWriter().beginFrame().put(connectRequest, request).endFrame().finish())
    await Promise.race([client.#greeted.promise, client.closed])
    return client
  }

  private constructor(socket: Socket) {
    this.socket = socket
    const frames = new FrameSplitter()
    socket.on('data', (chunk: Buffer) => {
      frames.push(chunk)
      for (let frame = frames.next(2 ** 24); frame !== undefined; frame = frames.next(2 ** 24))
        this.#receive(new JuteReader(frame))
    })
    this.closed = once(socket, 'close')
      .catch(() => {})
      .then(() => this.#calls.splice(0).map(({ resolve }) => resolve(lost)))
  }

  get events(): string[] {
    return this.heard.filter((each) => each.includes(' '))
  }

  /** What another connection shows to take this session over. */
  get resumption(): Partial<ConnectRequest> {
    return {
      sessionId: this.welcome?.sessionId,
      password: this.welcome?.password,
      lastZxidSeen: this.lastZxid,
    }
  }

  call<Name extends OperationName>(
    op: Name,
    body: RequestOf<Name>,
    opcode = operations[op].opcode,
  ): Promise<WireAnswer<ReplyOf<Name>>> {
    if (this.socket.destroyed) return Promise.resolve(lost)
    const xid = ++this.#xid
    const writer = new JuteWriter().beginFrame().put(requestHeader, { xid, opcode })
    this.socket.write(
      writer
        .put(operations[op].request as Jute<unknown>, body)
        .endFrame()
        .finish(),
    )
    return new Promise((resolve) => this.#calls.push({ xid, op, resolve }))
  }

  /** `flags`: 1 for ephemeral, 2 for sequential. */
  create(path: string, flags = 0, acl = openAcl): Promise<WireAnswer<ReplyOf<'create'>>> {
    return this.call('create', { path, data: Buffer.from(''), acl, flags })
  }

  set(path: string, data: string, version = -1): Promise<WireAnswer<ReplyOf<'setData'>>> {
    return this.call('setData', { path, data: Buffer.from(data), version })
  }

  delete(path: string): Promise<WireAnswer<unknown>> {
    return this.call('delete', { path, version: -1 })
  }

  /** The data, or the name of the error. */
  async get(path: string, watch = false): Promise<string> {
    const { error, body } = await this.call('getData', { path, watch })
    return body === undefined ? error : Buffer.from(body.data ?? []).toString()
  }

  async auth(scheme: string, secret: string): Promise<string> {
    return (await this.call('auth', { type: 0, scheme, auth: Buffer.from(secret) })).error
  }

  /** The events since the last call of this, including those of all writes that were acknowledged so far. */
  async news(): Promise<string[]> {
    await this.call('sync', { path: '/' })
    const { events } = this
    this.heard.length = 0
    return events
  }

  #receive(reader: JuteReader): void {
    if (this.welcome === undefined) {
      this.welcome = connectReply.read(reader)
      this.#greeted.resolve()
      return
    }
    const { xid, zxid, error } = replyHeader.read(reader)
    if (xid === specialXids.event) {
      const { type, path } = watcherEvent.read(reader)
      this.heard.push(`${nameIn(eventTypes, type)} ${path}`)
      return
    }
    const call = this.#calls.shift()
    if (call?.xid !== xid) throw new Error(`request ${xid} was answered before request ${call?.xid}`)
    this.heard.push(call.op)
    this.lastZxid = zxid
    const body = error === 0 ? (operations[call.op].reply.read(reader) as never) : undefined
    call.resolve({ error: nameIn(errorNumbers, error), zxid, body })
  }
}

const lost: WireAnswer<never> = { error: 'connectionLoss', zxid: 0, body: undefined }
