import { createRecordsBatch, Reader, Writer } from '@platformatic/kafka'
import { isDeepStrictEqual } from 'node:util'
import type { LogRecord, ReadReply } from '../../../src/core/contracts/log.ts'
import { decodeFetch, replyOf } from '../../../src/blocks/topics/adapters/kafka/kafka-fetch.ts'
import { type FuzzTarget, PropertyViolation, refusal } from '../fuzz-target.ts'

const written = [
  { key: Buffer.from('k'), value: Buffer.from('value'), headers: { type: 'größe' } },
  { key: Buffer.from('other'), value: Buffer.from('more'), headers: undefined },
]

/** A broker's answer to a fetch. Whatever is damaged in it, no record comes out that was not written. */
export async function kafkaTarget(): Promise<FuzzTarget> {
  const read = (bytes: Buffer): ReadReply => replyOf(decodeFetch(4, Reader.from(bytes)), 6)
  const run = async (input: Buffer): Promise<string> => {
    let reply: ReadReply
    try {
      reply = read(input)
    } catch (error) {
      // The answer ends early. The engine reports `unavailable`.
      if (error instanceof RangeError || String((error as { code?: string }).code).endsWith('OUT_OF_BOUNDS'))
        return 'cut off'
      if ((error as { details?: { kafkaCode?: number } }).details?.kafkaCode !== undefined) return 'refused'
      return refusal(error, ['corrupt', 'incompatible-peer', 'overloaded'])
    }
    if (!reply.records.every(wasWritten)) throw new PropertyViolation('records', 'one was never written')
    if (!(reply.next >= 6)) throw new PropertyViolation('offsets', `the next is ${reply.next}`)
    return `accepted ${Math.min(9, reply.records.length)} records`
  }
  const seeds = answers()
  for (const seed of seeds)
    if (read(seed).records.length === 0) throw new PropertyViolation('seed', 'it shows no record')
  return { name: 'kafka-fetch', area: 'wire', share: 0.5, maxInputBytes: 800, seeds, run }
}

function wasWritten({ key, value, headers }: LogRecord): boolean {
  return written.some((record) => isDeepStrictEqual(record, { key, value, headers }))
}

/** By the library's encoders: plain, compressed, and with an aborted transaction. */
function answers(): Buffer[] {
  const batch = (firstOffset: bigint, options: Parameters<typeof createRecordsBatch>[1] = {}): Buffer => {
    const messages = written.map(({ key, value, headers = {} }) => ({
      ...{ key, value, topic: 't', timestamp: 10n ** 12n },
      headers: new Map(
        Object.entries<string>(headers).map(([name, text]) => [Buffer.from(name), Buffer.from(text)]),
      ),
    }))
    const { buffer } = createRecordsBatch(messages, options)
    buffer.writeBigInt64BE(firstOffset)
    return buffer
  }
  const answer = (batches: readonly Buffer[], abortedAt?: bigint): Buffer => {
    const out = Writer.create().appendInt32(0).appendInt32(1).appendString('t', false).appendInt32(1)
    out.appendInt32(0).appendInt16(0).appendInt64(9n).appendInt64(9n)
    if (abortedAt === undefined) out.appendInt32(-1)
    else out.appendInt32(1).appendInt64(3n).appendInt64(abortedAt)
    return out.appendBytes(Buffer.concat(batches), false).buffer
  }
  const plain = batch(5n)
  return [
    answer([plain, plain.subarray(0, 30)]),
    ...(['gzip', 'snappy', 'lz4'] as const).map((compression) => answer([batch(5n, { compression })])),
    answer([plain, batch(7n, { transactionalId: 'a', producerId: 3n })], 7n),
  ]
}
