import { refusal } from '../../../../core/contracts/errors.ts'
import type { LogRecord, Partition, ReadReply, ReadRequest } from '../../../../core/contracts/log.ts'
import { brokerError } from './kafka-errors.ts'
import type { DecodedBatch, Decoder, KafkaLibrary } from './kafka-library.ts'
import type { KafkaLink } from './kafka-link.ts'

/** Offset and length of a batch; its length counts from there. */
const batchHeadBytes = 12
const magicAt = 16
/** The checksum covers all that follows it. */
const checksumAt = 17
const emptyBatchBytes = 61
const readCommitted = 1

interface Fetched {
  readonly errorCode: number
  readonly highWatermark: number
  readonly aborted: readonly { readonly producerId: string; readonly firstOffset: number }[]
  readonly batches: Buffer
}

/** Reads committed records. The library's own reader hides batches that compaction has emptied, so a reader could not get past them. */
export async function fetchRecords(
  library: KafkaLibrary,
  link: KafkaLink,
  { topic, partition }: Partition,
  { offset, bytesMax, waitMs }: Required<ReadRequest>,
): Promise<ReadReply> {
  const request = library.fetchRequest({
    ...{ replicaId: -1, maxWaitTime: waitMs, minBytes: 1, maxBytes: bytesMax, isolationLevel: readCommitted },
    topics: [{ topic, partitions: [{ partition, fetchOffset: String(offset), maxBytes: bytesMax }] }],
  })
  const { fetched } = await link.send(request, async (bytes) => ({
    fetched: decodeFetch(new library.Decoder(bytes)),
  }))
  if (fetched === undefined) throw refusal('overloaded', 'Kafka throttles this client')
  if (fetched.errorCode !== 0) throw brokerError(fetched.errorCode, library)
  const batches: DecodedBatch[] = []
  for (const bytes of wholeBatches(fetched.batches, library))
    batches.push(await library.decodeBatch(new library.Decoder(bytes)))
  const last = batches.at(-1)
  return {
    records: committed(batches, fetched.aborted).filter((record) => record.offset >= offset),
    next: last === undefined ? offset : Math.max(offset, endOf(last)),
    highWatermark: Math.max(fetched.highWatermark, last === undefined ? 0 : endOf(last)),
  }
}

/** Version 4 of the answer, for one partition. */
function decodeFetch(decoder: Decoder): Fetched | undefined {
  decoder.readInt32()
  if (decoder.readInt32() === 0) return undefined
  decoder.readString()
  if (decoder.readInt32() === 0) return undefined
  decoder.readInt32()
  const errorCode = decoder.readInt16()
  const highWatermark = Number(decoder.readInt64().toString())
  decoder.readInt64()
  // The library's `readArray` would allocate whatever length the bytes claim.
  const aborted = []
  for (let left = decoder.readInt32(); left > 0; left--)
    aborted.push({
      producerId: decoder.readInt64().toString(),
      firstOffset: Number(decoder.readInt64().toString()),
    })
  decoder.readInt32()
  return { errorCode, highWatermark, aborted, batches: decoder.readAll() }
}

/** A broker cuts the last batch off where the bytes are used up. The library checks no checksum, and a damaged count can keep it busy until memory runs out. */
function* wholeBatches(bytes: Buffer, { crc32c }: KafkaLibrary): Generator<Buffer> {
  for (let at = 0; at + magicAt < bytes.length; ) {
    const end = at + batchHeadBytes + bytes.readInt32BE(at + 8)
    if (end > bytes.length) return
    if (bytes[at + magicAt] !== 2)
      throw refusal('incompatible-peer', 'the topic has records in a format from before Kafka 0.11')
    const isWhole =
      end - at >= emptyBatchBytes &&
      bytes.readUInt32BE(at + checksumAt) === crc32c(bytes.subarray(at + checksumAt + 4, end))
    if (!isWhole)
      throw refusal('corrupt', `Kafka's batch at offset ${bytes.readBigInt64BE(at)} fails its checksum`)
    yield bytes.subarray(at, end)
    at = end
  }
}

/** An aborted transaction is all that its producer wrote from its first offset to its next marker of an abort. */
export function committed(batches: readonly DecodedBatch[], aborted: Fetched['aborted']): LogRecord[] {
  const coming = aborted.toSorted((a, b) => b.firstOffset - a.firstOffset)
  const aborting = new Set<string>()
  return batches.flatMap((batch) => {
    while ((coming.at(-1)?.firstOffset ?? Infinity) < endOf(batch))
      aborting.add(coming.pop()?.producerId as string)
    if (batch.isControlBatch && batch.records[0]?.key?.readInt16BE(2) === 0) aborting.delete(batch.producerId)
    const isHidden = batch.isControlBatch || (batch.inTransaction && aborting.has(batch.producerId))
    return isHidden ? [] : batch.records.map(recordOf)
  })
}

function endOf({ firstOffset, lastOffsetDelta }: DecodedBatch): number {
  return Number(firstOffset) + lastOffsetDelta + 1
}

/** Of a header that other clients have repeated, the last counts. */
function recordOf({ offset, timestamp, key, value, headers }: DecodedBatch['records'][number]): LogRecord {
  const texts = Object.entries(headers).map(([name, bytes]) => [
    name,
    ([bytes].flat().at(-1) as Buffer | null)?.toString() ?? '',
  ])
  return {
    offset: Number(offset),
    timeMs: Number(timestamp),
    key: key ?? undefined,
    value: value ?? undefined,
    headers: texts.length === 0 ? undefined : (Object.fromEntries(texts) as Record<string, string>),
  }
}
