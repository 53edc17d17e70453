import { equalBytes } from '../../../core/base/bytes.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import {
  type Log,
  logLimits,
  type LogRecord,
  type Partition,
  type TopicSettings,
} from '../../../core/contracts/log.ts'
import { recordBytes } from '../../../core/contracts/log-arguments.ts'

const noBytes = new Uint8Array(0)

// Copies one partition's committed records to another log, keeping their offsets and times. The target's end shows
// the progress, and it rejects a record that comes twice, so any step may be repeated.
export interface PartitionMove {
  readonly from: Log
  readonly to: Log
  readonly of: Partition
}

/** Whether the target is an earlier state of the source, going by its last record. False for a recreated topic. */
export async function isCopy({ from, to, of }: PartitionMove, topic: TopicSettings): Promise<boolean> {
  const { compact = false, retentionMs, retentionBytes } = topic
  // Read the target first, because both may be the same partition, which grows meanwhile.
  const target = await to.state(of)
  const source = await from.state(of)
  const last = target.highWatermark - 1
  // A record that either side has deleted proves nothing, but only retention may put the target's start ahead.
  if (last < source.start) return true
  if (last >= source.highWatermark) return false
  const trimsItself = retentionMs !== undefined || retentionBytes !== undefined
  if (target.start > source.start && !trimsItself) return false
  if (last < target.start) return true
  const original = await recordAt(from, of, last)
  const copy = await recordAt(to, of, last)
  if (original === undefined) return copy === undefined || compact
  if (copy === undefined) return compact && original.value === undefined
  return original.timeMs === copy.timeMs && equalBytes(original.value ?? noBytes, copy.value ?? noBytes)
}

/** Copies one read's worth from `offset` or the target's end. Returns the next offset: `offset` if none was read. */
export async function copyStep({ from, to, of }: PartitionMove, offset: number): Promise<number> {
  const { highWatermark } = await to.state(of)
  try {
    const { records, next } = await from.read(of, { offset: Math.max(offset, highWatermark) })
    for (const batch of batchesOf(records)) {
      const [{ offset: first, timeMs }] = batch
      await to.append(of, { records: batch, original: { offset: first, timeMs } })
    }
    return next
  } catch (error) {
    if (isAlthingError(error, 'compacted')) return (await from.state(of)).start
    // An earlier attempt, or another run, has already written the records.
    const newEnd = isAlthingError(error, 'conflict') ? (await to.state(of)).highWatermark : 0
    if (newEnd > highWatermark) return newEnd
    throw error
  }
}

/** Makes the target start where the source does. */
export async function trimTarget({ to, of }: PartitionMove, start: number): Promise<void> {
  const target = await to.state(of)
  if (target.start >= start) return
  // Only a record can move a partition's end, so append a placeholder, which the trim deletes.
  if (target.highWatermark < start)
    await to.append(of, {
      records: [{ key: noBytes }],
      original: { offset: start - 1, timeMs: 0 },
    })
  await to.trim(of, start)
}

async function recordAt(log: Log, of: Partition, offset: number): Promise<LogRecord | undefined> {
  const [record] = (await log.read(of, { offset, bytesMax: 1 })).records
  return record?.offset === offset ? record : undefined
}

/** Groups records into appends, each with a single time and consecutive offsets. */
function* batchesOf(records: readonly LogRecord[]): Generator<[LogRecord, ...LogRecord[]]> {
  let batch: [LogRecord, ...LogRecord[]] | undefined
  let bytes = 0
  for (const record of records) {
    const size = recordBytes(record)
    const follows = batch?.[0].timeMs === record.timeMs && batch[0].offset + batch.length === record.offset
    if (follows && bytes + size <= logLimits.maxBatchBytes) {
      batch?.push(record)
      bytes += size
      continue
    }
    if (batch !== undefined) yield batch
    batch = [record]
    bytes = size
  }
  if (batch !== undefined) yield batch
}
