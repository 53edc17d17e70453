// Moves topics to a log that chooses its own offsets, such as Kafka, while the store stays. Gaps close, so group offsets are translated.
import { prefixRange } from '../../../core/base/bytes.ts'
import { putJson, recordIn, writtenAt } from '../../../core/block/key-operations.ts'
import { randomId } from '../../../core/block/names.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import {
  type Log,
  logLimits,
  type NewRecord,
  type Partition,
  type TopicSettings,
} from '../../../core/contracts/log.ts'
import { checkTopic, recordBytes } from '../../../core/contracts/log-arguments.ts'
import type { KeyValue, Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { resolveOpenTransactions, sweepDecisions } from '../open-transactions.ts'
import { allPartitions } from '../positions.ts'
import { groupsPrefix, type OffsetRecord, topicPrefix } from '../topic-keys.ts'

export interface HandOverParts {
  readonly store: Store
  readonly world: Pick<World, 'random'>
  readonly from: Log
  readonly to: Log
  readonly replace: boolean
}

interface MovedOffset extends OffsetRecord {
  /** The offset in the old log, so that a repeated run does not translate twice. The group's next commit drops it. */
  readonly former?: number
}

interface Copy {
  readonly of: Partition
  /** The old partition's high watermark. */
  readonly end: number
  readonly count: number
  readonly groups: readonly ({ readonly kv: KeyValue } & MovedOffset)[]
}

const call = { timeoutMs: 120_000 }

/** Changes nothing. Rejects with `conflict` while a topic is consumed, or if its name is taken. */
export async function checkHandOver(parts: HandOverParts, topics: readonly TopicSettings[]): Promise<void> {
  const taken = parts.replace ? [] : await parts.to.topics(call)
  for (const topic of topics) {
    checkTopic(topic, parts.to.capabilities)
    if (taken.some(({ name }) => name === topic.name))
      throw refusal(
        'conflict',
        `the target already has a topic ${topic.name}: remove it, or overwrite it with --replace`,
      )
    await groupKeysOf(parts.store, topic.name)
  }
}

/** Returns the number of messages. Group offsets change only once everything is copied. */
export async function handOver(parts: HandOverParts, topics: readonly TopicSettings[]): Promise<number> {
  const { store, from, to } = parts
  await sweepDecisions(store, from, call)
  const taken = parts.replace ? await to.topics(call) : []
  const copies: Copy[] = []
  for (const topic of topics) {
    if (taken.some(({ name }) => name === topic.name)) await to.remove(topic.name, call)
    await to.create(topic, call)
    const kvs = await groupKeysOf(store, topic.name)
    const heads = await store.range({
      ...prefixRange(`${topicPrefix(topic.name)}events/heads/`),
      limit: 1,
      skipCount: true,
    })
    for (const partition of allPartitions(topic)) {
      const copy = await copyPartition(parts, { topic: topic.name, partition }, kvs)
      if (heads.kvs.length > 0 && copy.count !== copy.end)
        throw refusal(
          'conflict',
          `the event store ${topic.name} cannot move: its topic has gaps in its offsets, so moving it would change the offsets that its event streams refer to`,
        )
      copies.push(copy)
    }
  }
  for (const { name } of await from.topics(call))
    if (!topics.some((topic) => topic.name === name)) throw inUse(name)
  for (const { of, end } of copies)
    if ((await from.state(of, call)).highWatermark !== end) throw inUse(of.topic)
  for (const { name } of topics) await groupKeysOf(store, name)
  for (const { of, groups } of copies)
    for (const { kv, ...moved } of groups) {
      const request = { compare: [writtenAt(kv.key, kv.modRevision)], then: [putJson(kv.key, moved)] }
      if (!(await store.txn(request, call)).succeeded) throw inUse(of.topic)
    }
  return copies.reduce((sum, { count }) => sum + count, 0)
}

async function groupKeysOf(store: Store, topic: string): Promise<readonly KeyValue[]> {
  const { kvs } = await readWholeRange(store, prefixRange(groupsPrefix(topic)), call)
  if (kvs.some(({ key, lease }) => lease !== 0 && /\/members\/[^/]+$/.test(key))) throw inUse(topic)
  return kvs
}

async function copyPartition(
  { store, world, from, to }: HandOverParts,
  of: Partition,
  kvs: readonly KeyValue[],
): Promise<Copy> {
  const groups = kvs
    .filter(({ key }) => key.endsWith(`/offsets/${of.partition}`))
    .map((kv) => {
      const { offset, former = offset } = recordIn<MovedOffset>(kv)
      return { kv, former, offset: 0 }
    })
  await resolveOpenTransactions(
    { store, world: { logger: { log: () => {} } }, log: from },
    of,
    new AbortController().signal,
  )
  const { start, highWatermark: end } = await from.state(of, call)
  const id = randomId(world, 12)
  let count = 0
  for (let offset = start; offset < end; ) {
    const { records, next } = await from.read(of, { offset }, call).catch((error: unknown) => {
      if (!isAlthingError(error, 'compacted')) throw error
      return { records: [], next: error.details?.['start'] as number }
    })
    if (next === offset) throw inUse(of.topic)
    for (const batch of batchesOf(records)) {
      const stored = await to.append(
        of,
        { records: batch, producer: { id, epoch: 0, sequence: count } },
        call,
      )
      if (stored.offset !== count) throw inUse(of.topic)
      count += batch.length
    }
    for (const group of groups)
      group.offset += records.filter((record) => record.offset < group.former).length
    offset = next
  }
  return { of, end, count, groups }
}

function* batchesOf(records: readonly NewRecord[]): Generator<readonly NewRecord[]> {
  let [first, bytes] = [0, 0]
  for (const [i, record] of records.entries()) {
    bytes += recordBytes(record)
    if (bytes <= logLimits.batchBytesMax) continue
    yield records.slice(first, i)
    first = i
    bytes = recordBytes(record)
  }
  if (first < records.length) yield records.slice(first)
}

function inUse(topic: string): Error {
  return refusal('conflict', `the topic ${topic} is in use: stop its producers and consumers, and try again`)
}
