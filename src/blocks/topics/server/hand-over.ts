// Moves topics to a log that chooses its own offsets, such as Kafka, while the store stays in place.
// Gaps in the offsets close, so the groups' offsets are translated.
import { inBatches } from '../transaction-writer.ts'
import { sum } from '../../../core/base/sum.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { putJson, recordIn, writtenAt } from '../../../core/block/key-operations.ts'
import { randomId } from '../../../core/block/names.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { Log, Partition, TopicSettings } from '../../../core/contracts/log.ts'
import { checkTopic } from '../../../core/contracts/log-arguments.ts'
import { readSeals } from '../../../core/contracts/seals.ts'
import type { KeyValue, Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { adoptLog } from '../log-owner.ts'
import { resolveOpenTransactions, sweepDecisions } from '../open-transactions.ts'
import { allPartitions } from '../positions.ts'
import { groupsPrefix, type OffsetRecord } from '../topic-keys.ts'
import type { Sealed } from '../../../server/migration/log-mover.ts'
import { lostCapabilities } from '../../../server/migration/lost-capabilities.ts'
import { sqlLogOf } from '../sql-log.ts'
import { hasEvents, wasWritten } from '../unmoved-topic.ts'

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

interface CopiedPartition {
  readonly of: Partition
  /** The old partition's high watermark. */
  readonly end: number
  readonly count: number
  readonly groups: readonly ({ readonly kv: KeyValue } & MovedOffset)[]
}

const call = { timeoutMs: 120_000 }

/** Lists the guarantees that a move would lose. Rejects with `conflict` if a topic is consumed or its name is taken. */
export async function checkHandOver(
  parts: HandOverParts,
  topics: readonly TopicSettings[],
): Promise<string[]> {
  const { from, to } = parts
  const targetTopics = await to.topics(call)
  const lostGuarantees = lostCapabilities(from.capabilities, to.capabilities)
  if (from.capabilities.transactions === 'markers' && to.capabilities.transactions !== 'markers')
    lostGuarantees.push('one transaction can no longer both publish messages and write to the store')
  if (sqlLogOf(from) !== undefined)
    lostGuarantees.push('messages and events can no longer join your SQL transactions')
  const isRepeated = (await readSeals(parts.store)).log !== undefined
  for (const topic of topics) {
    checkTopic(topic, to.capabilities)
    const found = targetTopics.find(({ name }) => name === topic.name)
    if (isRepeated && found !== undefined) await assertOnlyCopies(parts, topic, found)
    const mismatch = found && (await mismatchOf(parts, topic, found))
    if (mismatch !== undefined && !parts.replace)
      throw refusal(
        'conflict',
        `the target already has a topic ${topic.name}, ${mismatch}: remove it, or overwrite it with --replace, which deletes its messages`,
      )
    if (found !== undefined && mismatch === undefined && keepsLess(found, topic))
      lostGuarantees.push(`the prepared topic ${topic.name} has a shorter retention`)
    await idleGroupKeys(parts.store, topic.name)
  }
  return lostGuarantees
}

/** Rejects if the new log has more messages than the old: after a cut-over, those exist nowhere else. */
async function assertOnlyCopies(
  { from, to }: HandOverParts,
  topic: TopicSettings,
  found: TopicSettings,
): Promise<void> {
  for (const partition of allPartitions(found)) {
    const of = { topic: topic.name, partition }
    let surplus = (await to.state(of, call)).highWatermark
    if (partition < topic.partitions)
      for await (const records of pagesOf(from, of, await from.state(of, call))) surplus -= records.length
    if (surplus > 0)
      throw refusal(
        'conflict',
        `the topics have already moved, and moving ${topic.name} again would delete its newer messages. Open the store with the option log`,
      )
  }
}

/** Explains why the target's existing topic cannot be used as it is, or returns `undefined` if it can. */
async function mismatchOf(
  { store, to }: HandOverParts,
  topic: TopicSettings,
  found: TopicSettings,
): Promise<string | undefined> {
  if (found.partitions !== topic.partitions)
    return `with ${found.partitions} partitions instead of ${topic.partitions}`
  if ((found.compact === true) !== (topic.compact === true)) return 'with another cleanup policy'
  if (keepsLess(found, topic) && (await hasEvents(store, topic.name)))
    return 'whose retention would delete events'
  return (await wasWritten(to, topic, call)) ? 'which has been written to' : undefined
}

function keepsLess(a: TopicSettings, b: TopicSettings): boolean {
  return (['retentionMs', 'retentionBytes'] as const).some(
    (limit) => (a[limit] ?? Infinity) < (b[limit] ?? Infinity),
  )
}

/** Moves the topics, and returns the number of messages. Group offsets change only once everything is copied. */
export async function handOver(
  parts: HandOverParts,
  topics: readonly TopicSettings[],
  sealed: Sealed,
): Promise<number> {
  const { store, from, to } = parts
  await sweepDecisions(store, from, call)
  const targetTopics = await to.topics(call)
  const copies: CopiedPartition[] = []
  for (const topic of topics) {
    const found = targetTopics.find(({ name }) => name === topic.name)
    const isReplaced =
      found !== undefined && parts.replace && (await mismatchOf(parts, topic, found)) !== undefined
    if (isReplaced) await to.remove(topic.name, call)
    if (isReplaced || found === undefined) await to.create(topic, call)
    const groupKeys = await idleGroupKeys(store, topic.name)
    for (const partition of allPartitions(topic)) {
      const copy = await copyPartition(parts, { topic: topic.name, partition }, groupKeys)
      if (copy.count !== copy.end && (await hasEvents(store, topic.name)))
        throw refusal(
          'conflict',
          `the event store ${topic.name} cannot move: its topic has gaps in its offsets, so moving it would change the offsets that its event streams refer to`,
        )
      copies.push(copy)
    }
  }
  await sealed(() => moveOffsets(parts, topics, copies))
  // Otherwise a clone restored from a dump taken now would be mistaken for the log's first user.
  if (to.place !== undefined) await adoptLog(store, to.place)
  return sum(copies.map(({ count }) => count))
}

/** Checks that nothing was created, published or consumed during the copy, and stores the translated offsets. */
async function moveOffsets(
  { store, from }: HandOverParts,
  topics: readonly TopicSettings[],
  copies: readonly CopiedPartition[],
): Promise<void> {
  for (const { name } of await from.topics(call))
    if (!topics.some((topic) => topic.name === name)) throw inUse(name)
  for (const { of, end } of copies)
    if ((await from.state(of, call)).highWatermark !== end) throw inUse(of.topic)
  for (const { name } of topics) await idleGroupKeys(store, name)
  for (const { of, groups } of copies)
    for (const { kv, ...moved } of groups) {
      const request = { compare: [writtenAt(kv.key, kv.modRevision)], then: [putJson(kv.key, moved)] }
      if (!(await store.txn(request, call)).succeeded) throw inUse(of.topic)
    }
}

/** Reads the keys of the topic's consumer groups. Throws `conflict` if any group has a member. */
async function idleGroupKeys(store: Store, topic: string): Promise<readonly KeyValue[]> {
  const { kvs } = await readWholeRange(store, prefixRange(groupsPrefix(topic)), call)
  if (kvs.some(({ key, lease }) => lease !== 0 && /\/members\/[^/]+$/.test(key))) throw inUse(topic)
  return kvs
}

async function copyPartition(
  { store, world, from, to }: HandOverParts,
  of: Partition,
  kvs: readonly KeyValue[],
): Promise<CopiedPartition> {
  const groups = kvs
    .filter(({ key }) => key.endsWith(`/offsets/${of.partition}`))
    .map((kv) => {
      const { offset, former = offset } = recordIn<MovedOffset>(kv)
      return { kv, former, offset: 0 }
    })
  const silent = { logger: { log: () => {} } }
  await resolveOpenTransactions({ store, world: silent, log: from }, of, new AbortController().signal)
  const { start, highWatermark: end } = await from.state(of, call)
  const id = randomId(world, 12)
  let count = 0
  for await (const records of pagesOf(from, of, { start, highWatermark: end })) {
    for (const batch of inBatches(records)) {
      const producer = { id, epoch: 0, sequence: count }
      const stored = await to.append(of, { records: batch, producer }, call)
      if (stored.offset !== count) throw inUse(of.topic)
      count += batch.length
    }
    for (const group of groups)
      group.offset += records.filter((record) => record.offset < group.former).length
  }
  return { of, end, count, groups }
}

async function* pagesOf(
  from: Log,
  of: Partition,
  { start, highWatermark: end }: Record<'start' | 'highWatermark', number>,
) {
  for (let offset = start; offset < end;) {
    const { records, next } = await from.read(of, { offset }, call).catch((error: unknown) => {
      if (!isAlthingError(error, 'compacted')) throw error
      return { records: [], next: error.details?.['start'] as number }
    })
    if (next === offset) throw inUse(of.topic)
    yield records
    offset = next
  }
}

function inUse(topic: string): Error {
  return refusal('conflict', `the topic ${topic} is in use: stop its producers and consumers, and try again`)
}
