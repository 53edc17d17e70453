import { connect, type IncomingHttpHeaders } from 'node:http2'
import { buffer } from 'node:stream/consumers'
import { type NativeReport, runH2load } from './h2load.ts'

export const grpcHeaders = { 'content-type': 'application/grpc', te: 'trailers' }

/** Drives etcd's put with one fixed gRPC request (always the same key) over at most 16 connections. */
export function putNatively(
  address: string,
  options: { readonly clients: number; readonly seconds: number; readonly warmupSeconds: number },
): Promise<NativeReport> {
  return runH2load({
    url: `http://${address}/etcdserverpb.KV/Put`,
    headers: grpcHeaders,
    method: 'POST',
    body: putFrame(Buffer.from('bench/native'), Buffer.alloc(256, 0x61)),
    ...options,
  })
}

/**
 * A put as gRPC sends it: one byte (not compressed), the length, and the message (protobuf: field 1 the key, field 2 the value, both with a
 * length before them).
 */
export function putFrame(key: Uint8Array, value: Uint8Array): Buffer {
  return frameOf(field(1, key), field(2, value))
}

/** A linearizable read of one key. */
export function rangeFrame(key: Uint8Array): Buffer {
  return frameOf(field(1, key))
}

/** If `absentKey` has version 0, which is what a comparison asks by default: put `key` and read it again. */
export function txnFrame(absentKey: Uint8Array, key: Uint8Array, value: Uint8Array): Buffer {
  const versionZero = Buffer.from([4 << 3, 0])
  const compare = Buffer.concat([field(3, absentKey), versionZero])
  const put = field(2, Buffer.concat([field(1, key), field(2, value)]))
  return frameOf(field(1, compare), field(2, put), field(2, field(1, field(1, key))))
}

/** Makes one call of the service KV, and resolves with the length of its reply. Rejects unless it succeeds. */
export async function callOnce(address: string, method: string, body: Uint8Array): Promise<number> {
  const session = connect(`http://${address}`)
  // The call fails too.
  session.on('error', () => undefined)
  try {
    const call = session.request({ ':method': 'POST', ':path': `/etcdserverpb.KV/${method}`, ...grpcHeaders })
    let end: IncomingHttpHeaders = {}
    for (const event of ['response', 'trailers'])
      call.on(event, (fields: IncomingHttpHeaders) => (end = fields))
    const reply = await buffer(call.end(body))
    if (end['grpc-status'] === '0') return reply.length
    throw new Error(`${method} at ${address} failed: ${JSON.stringify(end)}`)
  } finally {
    session.destroy()
  }
}

function frameOf(...fields: readonly Buffer[]): Buffer {
  const message = Buffer.concat(fields)
  const head = Buffer.alloc(5)
  head.writeUInt32BE(message.length, 1)
  return Buffer.concat([head, message])
}

function field(number: number, bytes: Uint8Array): Buffer {
  const lengthDelimited = 2
  return Buffer.concat([Buffer.from([(number << 3) | lengthDelimited]), varint(bytes.byteLength), bytes])
}

function varint(value: number): Buffer {
  const bytes: number[] = []
  let rest = value
  for (; rest >= 0x80; rest >>>= 7) bytes.push((rest & 0x7f) | 0x80)
  return Buffer.from([...bytes, rest])
}
