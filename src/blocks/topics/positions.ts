// Validates positions in a topic, and resolves them to partitions and offsets.
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { Log, Partition, TopicSettings } from '../../core/contracts/log.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { TimePosition, TopicPosition } from './topic-types.ts'

/** Throws `invalid-argument`. */
export function checkPosition(field: string, position: TopicPosition): void {
  if (position === 'start' || position === 'end') return
  const isObject = typeof position === 'object' && position !== null && Object.keys(position).length === 1
  if (isObject && 'time' in position) return void timeMsOf(`${field}.time`, position)
  const offsets = isObject && 'offsets' in position ? position.offsets : undefined
  if (typeof offsets !== 'object' || offsets === null)
    throw invalidArgument(field, position, "'start', 'end', { time } or { offsets }")
  for (const [partition, offset] of Object.entries(offsets)) {
    if (!/^(0|[1-9]\d*)$/.test(partition))
      throw invalidArgument(`${field}.offsets`, offsets, 'offsets by partition, such as { 0: 17 }')
    wholeNumber(`${field}.offsets.${partition}`, offset, 0)
  }
}

export function timeMsOf(field: string, { time }: TimePosition): number {
  const timeMs: unknown = typeof time === 'object' ? time?.getTime?.() : time
  if (typeof timeMs === 'number' && timeMs >= 0 && timeMs <= Number.MAX_SAFE_INTEGER) return Math.ceil(timeMs)
  throw invalidArgument(field, time, 'a Date, or milliseconds since 1970')
}

export function allPartitions({ partitions }: TopicSettings): number[] {
  return Array.from({ length: partitions }, (_, partition) => partition)
}

/** Throws `invalid-argument`. */
export function checkedPartition(field: string, partition: number, topic: TopicSettings): number {
  if (Number.isInteger(partition) && partition >= 0 && partition < topic.partitions) return partition
  throw invalidArgument(field, partition, `a partition of '${topic.name}': 0 to ${topic.partitions - 1}`)
}

/** The partitions that a position covers: all, or those that its `offsets` name. */
export function partitionsAt(field: string, position: TopicPosition, topic: TopicSettings): number[] {
  if (typeof position === 'string' || 'time' in position) return allPartitions(topic)
  return Object.keys(position.offsets).map((named) =>
    checkedPartition(`${field}.offsets`, Number(named), topic),
  )
}

/** Resolves a position to an offset. Throws `invalid-argument` past the end; one before the start is kept as is. */
export async function offsetOf(
  log: Log,
  of: Partition,
  position: TopicPosition,
  call: CallOptions,
): Promise<number> {
  if (typeof position === 'object' && 'time' in position)
    return await log.offsetAt(of, timeMsOf('time', position), call)
  const { start, highWatermark } = await log.state(of, call)
  if (typeof position === 'string') return position === 'start' ? start : highWatermark
  const offset = position.offsets[of.partition] ?? start
  if (offset <= highWatermark) return offset
  throw invalidArgument('offset', offset, `at most ${highWatermark}, the end of partition ${of.partition}`)
}
