import { connect, type IncomingHttpHeaders } from 'node:http2'
import { buffer } from 'node:stream/consumers'
import type { Operation } from '../cluster.ts'
import { type NativeLoad, type NativeReport, runH2load } from './h2load.ts'

const grpcHeaders = { 'content-type': 'application/grpc', te: 'trailers' }

/** Drives one operation of etcd with a fixed gRPC request (always the same key). Rejects if calls fail. */
export async function driveNatively(
  address: string,
  operation: Operation,
  options: Pick<NativeLoad, 'clients' | 'connections' | 'seconds' | 'warmupSeconds'>,
): Promise<NativeReport> {
  const request = await nativeRequest(address, operation, `bench/native/${operation}`)
  return runH2load({ ...request, ...options })
}

/** Creates the key, and tries the request once to learn the size of a good reply. */
export async function nativeRequest(
  address: string,
  operation: Operation,
  name: string,
): Promise<Pick<NativeLoad, 'url' | 'headers' | 'body' | 'replyBytes'>> {
  const [key, value] = [Buffer.from(name), Buffer.alloc(256, 0x61)]
  const calls = {
    put: ['KV/Put', putFrame(key, value)],
    get: ['KV/Range', rangeFrame(key)],
    txn: ['KV/Txn', txnFrame(Buffer.from('bench-absent'), key, value)],
    lease: ['Lease/LeaseGrant', leaseFrame(3_600)],
  } as const
  await callOnce(address, ...calls.put)
  const [method, body] = calls[operation]
  const replyBytes = await callOnce(address, method, body)
  return { url: `http://${address}/etcdserverpb.${method}`, headers: grpcHeaders, body, replyBytes }
}

/**
 * A put as gRPC sends it: one byte (not compressed), the length, and the message (protobuf: field 1 the key, field 2 the value, both with a
 * length before them).
 */
export function putFrame(key: Uint8Array, value: Uint8Array): Buffer {
  return frameOf(field(1, key), field(2, value))
}

/** A linearizable read of one key. */
function rangeFrame(key: Uint8Array): Buffer {
  return frameOf(field(1, key))
}

/** If `absentKey` has version 0, which is what a comparison asks by default: put `key` and read it again. */
function txnFrame(absentKey: Uint8Array, key: Uint8Array, value: Uint8Array): Buffer {
  const versionZero = Buffer.from([4 << 3, 0])
  const compare = Buffer.concat([field(3, absentKey), versionZero])
  const put = field(2, Buffer.concat([field(1, key), field(2, value)]))
  return frameOf(field(1, compare), field(2, put), field(2, field(1, field(1, key))))
}

/** Without an id, so that each request grants a new lease. */
function leaseFrame(ttlSeconds: number): Buffer {
  return frameOf(Buffer.from([1 << 3]), varint(ttlSeconds))
}

/** Makes one call, and resolves with the length of its reply. Rejects unless it succeeds. */
async function callOnce(address: string, method: string, body: Uint8Array): Promise<number> {
  const session = connect(`http://${address}`)
  // The call fails too.
  session.on('error', () => undefined)
  try {
    const call = session.request({ ':method': 'POST', ':path': `/etcdserverpb.${method}`, ...grpcHeaders })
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
