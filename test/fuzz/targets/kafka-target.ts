import { createRequire } from 'node:module'
import { isDeepStrictEqual } from 'node:util'
import type { LogRecord, ReadReply } from '../../../src/core/contracts/log.ts'
import { fetchRecords } from '../../../src/blocks/topics/adapters/kafka/kafka-fetch.ts'
import { loadKafkaLibrary } from '../../../src/blocks/topics/adapters/kafka/kafka-library.ts'
import type { KafkaLink } from '../../../src/blocks/topics/adapters/kafka/kafka-link.ts'
import { type FuzzTarget, PropertyViolation, refusal } from '../fuzz-target.ts'

const written = [
  { key: Buffer.from('k'), value: Buffer.from('value'), headers: { type: 'größe' } },
  { key: Buffer.from('other'), value: Buffer.from('more'), headers: undefined },
]

/** A broker's answer to a fetch. Whatever is damaged in it, no record comes out that was not written. */
export async function kafkaTarget(): Promise<FuzzTarget> {
  const library = await loadKafkaLibrary()
  const read = (bytes: Buffer): Promise<ReadReply> => {
    const link: Pick<KafkaLink, 'send'> = { send: (_, decode) => decode(bytes) }
    const request = { offset: 6, bytesMax: 1_000, waitMs: 0 }
    return fetchRecords(library, link as KafkaLink, { topic: 't', partition: 0 }, request)
  }
  const run = async (input: Buffer): Promise<string> => {
    let reply: ReadReply
    try {
      reply = await read(input)
    } catch (error) {
      // The answer ends early. The engine closes the connection and reports `unavailable`.
      if (error instanceof RangeError) return 'cut off'
      if ((error as { details?: { kafkaCode?: number } }).details?.kafkaCode !== undefined) return 'refused'
      return refusal(error, ['corrupt', 'incompatible-peer', 'overloaded'])
    }
    if (!reply.records.every(wasWritten)) throw new PropertyViolation('records', 'one was never written')
    if (!(reply.next >= 6)) throw new PropertyViolation('offsets', `the next is ${reply.next}`)
    return `accepted ${Math.min(9, reply.records.length)} records`
  }
  const seeds = await answers()
  for (const seed of seeds)
    if ((await read(seed)).records.length === 0) throw new PropertyViolation('seed', 'it shows no record')
  return { name: 'kafka-fetch', area: 'wire', share: 0.5, inputBytesMax: 800, seeds, run }
}

function wasWritten({ key, value, headers }: LogRecord): boolean {
  return written.some((record) => isDeepStrictEqual(record, { key, value, headers }))
}

/** By the library's encoders: plain, compressed, and with an aborted transaction. */
async function answers(): Promise<Buffer[]> {
  const require = createRequire(import.meta.url)
  const { RecordBatch } = require('kafkajs/src/protocol/recordBatch/v0/index.js')
  const encodeRecord = require('kafkajs/src/protocol/recordBatch/record/v0/index.js')
  const Encoder = require('kafkajs/src/protocol/encoder.js')
  const batch = async (fields: object): Promise<Buffer> => {
    const records = written.map((record, offsetDelta) => encodeRecord({ ...record, offsetDelta }))
    const times = { firstTimestamp: 1e12, maxTimestamp: 1e12 }
    return (await RecordBatch({ records, lastOffsetDelta: 1, ...times, ...fields })).buffer
  }
  const answer = (batches: readonly Buffer[], abortedAt?: number): Buffer => {
    const out = new Encoder().writeInt32(0).writeInt32(1).writeString('t').writeInt32(1).writeInt32(0)
    out.writeInt16(0).writeInt64(9).writeInt64(9)
    if (abortedAt === undefined) out.writeInt32(-1)
    else out.writeInt32(1).writeInt64(3).writeInt64(abortedAt)
    return out.writeBytes(Buffer.concat(batches)).buffer
  }
  const plain = await batch({ firstOffset: 5 })
  return [
    answer([plain, plain.subarray(0, 30)]),
    answer([await batch({ firstOffset: 5, compression: 1 })]),
    answer([plain, await batch({ firstOffset: 7, transactional: true, producerId: 3 })], 7),
  ]
}
