// Kafka's Fetch request for one partition, with our own decoding of the answer.
import type { Reader } from '@platformatic/kafka'
import { createAPI, fetchV4, fetchV10 } from '@platformatic/kafka/apis'
import { refusal } from '../../../../core/contracts/errors.ts'
import type { LogRecord, Partition, ReadReply, ReadRequest } from '../../../../core/contracts/log.ts'
import { type Batch, decodeBatches } from './kafka-batch.ts'
import { brokerError } from './kafka-errors.ts'
import type { KafkaLink } from './kafka-link.ts'

const readCommitted = 1

interface Aborted {
  readonly producerId: bigint
  readonly firstOffset: number
}

interface Fetched {
  readonly throttleTimeMs: number
  /** Absent for a client that is over its quota. */
  readonly partition?: {
    readonly highWatermark: number
    readonly aborted: readonly Aborted[]
    readonly bytes: Buffer
  }
}

/** Brokers serve Zstandard from version 10 on. */
const fetchRequest = [
  { version: 10, create: fetchV10.createRequest },
  { version: 4, create: fetchV4.createRequest },
].map(({ version, create }) =>
  createAPI<Parameters<typeof fetchV10.createRequest>, Fetched>(
    1,
    version,
    create,
    (_id, _key, _version, reader) => decodeFetch(version, reader),
    false,
    false,
  ),
)

/** Reads committed records, without a fetch session. */
export async function fetchRecords(
  link: KafkaLink,
  { topic, partition }: Partition,
  { offset, bytesMax, waitMs }: Required<ReadRequest>,
): Promise<ReadReply> {
  const wanted = { partition, fetchOffset: BigInt(offset), partitionMaxBytes: bytesMax }
  const topics = [
    { topicId: topic, partitions: [{ ...wanted, currentLeaderEpoch: -1, lastFetchedEpoch: -1 }] },
  ]
  // The unnamed arguments: at least one byte; no session (id 0, epoch -1); no forgotten topics; no rack.
  const fetched = await link.ask(fetchRequest, waitMs, 1, bytesMax, readCommitted, 0, -1, topics, [], '')
  return replyOf(fetched, offset)
}

export function decodeFetch(version: number, reader: Reader): Fetched {
  const checkCode = (): void => {
    const code = reader.readInt16()
    if (code !== 0) throw brokerError(code)
  }
  const throttleTimeMs = reader.readInt32()
  if (version === 10) {
    checkCode()
    // Skip the session id.
    reader.skip(4)
  }
  if (reader.readInt32() === 0) return { throttleTimeMs }
  reader.readString(false)
  if (reader.readInt32() === 0) return { throttleTimeMs }
  reader.readInt32()
  checkCode()
  const highWatermark = Number(reader.readInt64())
  // Skip the last stable offset, and the log's start offset.
  reader.skip(version === 10 ? 16 : 8)
  const aborted: Aborted[] = []
  for (let left = reader.readInt32(); left > 0; left--)
    aborted.push({ producerId: reader.readInt64(), firstOffset: Number(reader.readInt64()) })
  return { throttleTimeMs, partition: { highWatermark, aborted, bytes: reader.readBytes(false) } }
}

export function replyOf({ partition }: Fetched, offset: number): ReadReply {
  if (partition === undefined) throw refusal('overloaded', 'Kafka is throttling this client')
  const batches = decodeBatches(partition.bytes)
  const end = batches.at(-1)?.end ?? 0
  return {
    records: committed(batches, partition.aborted).filter((record) => record.offset >= offset),
    next: Math.max(offset, end),
    highWatermark: Math.max(partition.highWatermark, end),
  }
}

/** Drops markers and aborted records: those that a producer wrote from a listed first offset to its abort marker. */
export function committed(batches: readonly Batch[], aborted: readonly Aborted[]): LogRecord[] {
  const notYetReached = aborted.toSorted((a, b) => b.firstOffset - a.firstOffset)
  const aborting = new Set<bigint>()
  const visible: LogRecord[] = []
  for (const { end, producerId, isControl, isTransactional, records } of batches) {
    while ((notYetReached.at(-1)?.firstOffset ?? Infinity) < end)
      aborting.add(notYetReached.pop()?.producerId as bigint)
    // A marker's key is its version (2 bytes) and its type (2 bytes), where 0 is an abort.
    const isAbortMarker = isControl && records[0]?.key?.[3] === 0
    if (isAbortMarker) aborting.delete(producerId)
    if (isControl || (isTransactional && aborting.has(producerId))) continue
    for (const record of records) visible.push(record)
  }
  return visible
}
