import { jsonMethods } from '../../../src/interop/etcd/gateway/json-gateway.ts'
import type { JsonMessage } from '../../../src/interop/etcd/gateway/json-message.ts'
import { JsonReader } from '../../../src/interop/etcd/gateway/json-reader.ts'
import { GrpcError } from '../../../src/interop/etcd/grpc/grpc-error.ts'
import { methods } from '../../../src/engines/etcd/messages.ts'
import { type FuzzTarget, normalized, PropertyViolation } from '../fuzz-target.ts'

const seed = `{"compare":[{"key":"YQ==","target":"MOD","result":1,"mod_revision":9007199254740993}],"x":"\\"}"}
{"success":[{"requestTxn":{"failure":[{"request_put":{"key":"Yg==","lease":"-7","prev_kv":true}}]}}]}`

/** The messages of a body, and how it ends. */
function messagesOf(body: Buffer, chunkBytes: number): string[] {
  const reader = new JsonReader(jsonMethods.get('kv/txn')?.request as JsonMessage, 1_024, false)
  const found: string[] = []
  try {
    for (let at = 0; at < body.length; at += chunkBytes) {
      reader.add(body.subarray(at, at + chunkBytes))
      const isOver = at + chunkBytes >= body.length
      for (let message = reader.next(isOver); message !== undefined; message = reader.next(isOver)) {
        methods.txn.decodeRequest(message)
        found.push(message.toString('hex'))
      }
    }
    return [...found, 'whole']
  } catch (error) {
    if (!(error instanceof GrpcError)) throw error
    return [...found, normalized(error.message)]
  }
}

/** What etcd's JSON gateway reads. All that it accepts is a valid message. */
export function etcdJsonTarget(): FuzzTarget {
  const run = (input: Buffer): string => {
    const atOnce = messagesOf(input, input.length)
    if (atOnce.join() !== messagesOf(input, 1 + (input.length % 7)).join())
      throw new PropertyViolation('chunks', 'the messages depend on how the bytes arrive')
    return `${atOnce.length} ${atOnce.at(-1)}`
  }
  return { name: 'etcd-json', area: 'wire', share: 1, seeds: [Buffer.from(seed)], maxInputBytes: 1_024, run }
}
