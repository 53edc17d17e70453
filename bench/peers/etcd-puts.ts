// A gRPC client for Node.js takes more processor time for a put than etcd does. This one writes the frames of HTTP/2 itself (RFC 9113).
import { connect, type Socket } from 'node:net'
import { BinaryWriter } from '../../src/core/contracts/binary.ts'
import { EtcdDriver } from './etcd-driver.ts'

const types = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, windowUpdate: 8 } as const
const flags = { endStream: 1, ack: 1, endHeaders: 4 } as const
const headBytes = 9
const headers = Object.entries({
  ':method': 'POST',
  ':scheme': 'http',
  ':path': '/etcdserverpb.KV/Put',
  ':authority': 'etcd',
  'content-type': 'application/grpc',
  te: 'trailers',
})
/** The first request puts the headers into the server's table, and the others refer to it (RFC 7541). */
const spelledHeaders = Buffer.from(
  headers.flatMap((pair) => [0x40, ...pair.flatMap((text) => [text.length, ...Buffer.from(text)])]),
)
const indexedHeaders = Buffer.from(headers.map((_, i) => 0x80 | (61 + headers.length - i)))

/** Ignores deadlines and the server's window, so the puts in flight must stay under 32 KiB. */
export class LeanEtcdDriver extends EtcdDriver {
  readonly #socket: Socket
  readonly #calls = new Map<number, { resolve(): void; reject(error: Error): void }>()
  readonly #unsent: Uint8Array[] = []
  #unread: Buffer = Buffer.alloc(0)
  #stream = -1

  constructor(port: number) {
    super(`127.0.0.1:${port}`)
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true })
    this.#socket.on('data', (chunk: Buffer) => this.#receive(chunk))
    this.#socket.on('error', () => {})
    this.#socket.on('close', () => {
      for (const { reject } of this.#calls.values()) reject(new Error('etcd has closed the connection'))
    })
    this.#socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
    this.#send(types.settings, 0, 0, Buffer.alloc(0))
    this.#send(types.windowUpdate, 0, 0, Buffer.of(0x7f, 0, 0, 0))
  }

  override put(key: string, value: Uint8Array): Promise<void> {
    if (this.#socket.destroyed) return Promise.reject(new Error('etcd has closed the connection'))
    const writer = new BinaryWriter(16 + key.length + value.length)
    writer.byte(0)
    writer.beginFrame()
    writer.byte(0x0a)
    writer.byteString(key)
    writer.byte(0x12)
    writer.bytes(value)
    const message = writer.finish() as Buffer
    message.writeUInt32BE(message.length - 5, 1)
    const stream = (this.#stream += 2)
    this.#send(types.headers, flags.endHeaders, stream, stream === 1 ? spelledHeaders : indexedHeaders)
    this.#send(types.data, flags.endStream, stream, message)
    return new Promise((resolve, reject) => this.#calls.set(stream, { resolve, reject }))
  }

  override close(): Promise<void> {
    this.#socket.destroy()
    return super.close()
  }

  #send(type: number, flag: number, stream: number, payload: Uint8Array): void {
    const head = Buffer.allocUnsafe(headBytes)
    head.writeUInt32BE((payload.length << 8) | type)
    head[4] = flag
    head.writeUInt32BE(stream, 5)
    if (this.#unsent.push(head, payload) === 2)
      setImmediate(() => this.#socket.write(Buffer.concat(this.#unsent.splice(0))))
  }

  #receive(chunk: Buffer): void {
    const bytes = this.#unread.length === 0 ? chunk : Buffer.concat([this.#unread, chunk])
    let at = 0
    while (at + headBytes <= bytes.length) {
      const end = at + headBytes + bytes.readUIntBE(at, 3)
      if (end > bytes.length) break
      const [type, isFlagged] = [bytes[at + 3], (bytes.readUInt8(at + 4) & 1) === 1]
      if (type === types.settings && !isFlagged) this.#send(type, flags.ack, 0, Buffer.alloc(0))
      else if (type === types.ping) this.#send(type, flags.ack, 0, bytes.subarray(at + headBytes, end))
      else if (type === types.data || type === types.reset || isFlagged)
        this.#end(bytes.readUInt32BE(at + 5), type === types.data)
      at = end
    }
    this.#unread = bytes.subarray(at)
  }

  /** A call that fails ends without a message. */
  #end(stream: number, hasMessage: boolean): void {
    const call = this.#calls.get(stream)
    this.#calls.delete(stream)
    if (hasMessage) call?.resolve()
    else call?.reject(new Error('etcd has refused a put'))
  }
}
