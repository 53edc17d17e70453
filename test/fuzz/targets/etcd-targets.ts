import { gzipSync } from 'node:zlib'
import type { Message } from '../../../src/core/contracts/protobuf.ts'
import { txnRequest, watchRequest } from '../../../src/engines/etcd/messages.ts'
import { frame, MessageReader } from '../../../src/interop/etcd/grpc/framing.ts'
import { GrpcError } from '../../../src/interop/etcd/grpc/grpc-error.ts'
import { checkTxn } from '../../../src/interop/etcd/txn-checks.ts'
import { type FuzzTarget, normalized, PropertyViolation, refusal } from '../fuzz-target.ts'
import { http2Target } from './http2-target.ts'

const maxMessageBytes = 300
const value = Buffer.from('value')

function outcomeOf(error: unknown): string {
  return error instanceof GrpcError ? normalized(error.message) : refusal(error, ['corrupt'])
}

/** The messages of `input` in hexadecimal digits, then how it ends. */
function readIn(input: Buffer, chunkBytes: number): string[] {
  const reader = new MessageReader(maxMessageBytes, 'gzip')
  const read: string[] = []
  try {
    for (let at = 0; at < input.byteLength; at += chunkBytes) {
      reader.add(input.subarray(at, at + chunkBytes))
      for (let message = reader.next(); message !== undefined; message = reader.next()) {
        if (message.byteLength > maxMessageBytes)
          throw new PropertyViolation('bound', 'a message is too long')
        read.push(message.toString('hex'))
      }
    }
    return [...read, reader.heldBytes === 0 ? 'whole' : 'cut']
  } catch (error) {
    return [...read, outcomeOf(error)]
  }
}

function framingTarget(): FuzzTarget {
  const zipped = (bytes: Buffer): Buffer => frame(gzipSync(bytes)).fill(1, 0, 1)
  const run = (input: Buffer): string => {
    const read = readIn(input, input.byteLength)
    if (read.join() !== readIn(input, 3).join())
      throw new PropertyViolation('chunks', 'the cuts between chunks matter')
    return `${Math.min(read.length, 4)} ${read.at(-1)}`
  }
  const seeds = [
    Buffer.concat([frame(value), frame(Buffer.alloc(0)), zipped(value)]),
    zipped(Buffer.alloc(1_000)),
  ]
  return { name: 'grpc-framing', area: 'wire', share: 1, seeds, maxInputBytes: 1_024, run }
}

function requestTarget<In, Out>(
  name: string,
  form: Message<In, Out>,
  seed: NoInfer<In>,
  check?: (request: Out) => void,
): FuzzTarget {
  const run = (input: Buffer): string => {
    try {
      const request = form.decode(input)
      check?.(request)
      return 'accepted'
    } catch (error) {
      return outcomeOf(error)
    }
  }
  return { name, area: 'wire', share: 1, seeds: [form.encode(seed)], maxInputBytes: 4_096, run }
}

/** What clients send to the etcd door: it is read, or refused with a status. */
export function etcdTargets(): FuzzTarget[] {
  const inner = {
    success: [{ put: { key: 'a', value, lease: -1n } }],
    failure: [{ delete: { key: 'a', rangeEnd: 'b' } }],
  }
  const txn = {
    compare: [{ key: 'a', rangeEnd: 'b', target: 3, value }],
    success: [
      { txn: inner },
      { range: { key: 'a', limit: 2, sortTarget: 4 } },
      { put: { key: 'c', ignoreValue: true } },
    ],
  }
  return [
    http2Target(),
    framingTarget(),
    requestTarget('etcd-txn', txnRequest, txn, checkTxn),
    requestTarget('etcd-watch', watchRequest, { create: { key: 'a', filters: [0, 1], watchId: 2n ** 60n } }),
  ]
}
