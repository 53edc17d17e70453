// Describes consumer groups for operators, and resets or removes idle ones.
import { prefixRange } from '../../core/base/bytes.ts'
import { type AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Log, TopicSettings } from '../../core/contracts/log.ts'
import type { CallOptions, Operation, Store } from '../../core/contracts/store.ts'
import { putJson, recordIn, writtenAt } from '../../core/block/key-operations.ts'
import { storedNames } from '../../core/messages/stored-names.ts'
import { type GroupView, readGroup } from './group-view.ts'
import { allPartitions, offsetOf, partitionsAt } from './positions.ts'
import { type GroupKeys, groupKeys, groupsPrefix, type OffsetRecord, type OwnerRecord } from './topic-keys.ts'
import type {
  GroupDescription,
  GroupLag,
  OffsetChange,
  PartitionDescription,
  TopicPosition,
} from './topic-types.ts'

/** An existing topic, with what one call needs to reach it. */
export interface OpenTopic {
  readonly store: Store
  readonly log: Log
  readonly topic: TopicSettings
  readonly call: CallOptions
}

export function describePartitions({ log, topic, call }: OpenTopic): Promise<PartitionDescription[]> {
  return Promise.all(
    allPartitions(topic).map(async (partition) => {
      const state = await log.state({ topic: topic.name, partition }, call)
      const { start, highWatermark: end, bytes, leader, open } = state
      return { partition, start, end, bytes, leader, openTransactions: open.length }
    }),
  )
}

export async function groupLag(open: OpenTopic, keys: GroupKeys): Promise<GroupLag> {
  return lagOf(await readGroup(open.store, keys, open.call), await describePartitions(open))
}

export async function describeGroups(open: OpenTopic): Promise<GroupDescription[]> {
  const { store, topic, call } = open
  const views: [string, GroupView][] = []
  for (const name of await storedNames(store, groupsPrefix(topic.name), call))
    views.push([name, await readGroup(store, groupKeys(topic.name, name), call)])
  const partitions = views.length === 0 ? [] : await describePartitions(open)
  return views.map(([name, view]) => {
    const lag = lagOf(view, partitions)
    return { name, assignment: view.members[0]?.assignment, members: membersOf(view, lag.partitions), lag }
  })
}

export function membersOf(view: GroupView, owned: readonly { partition: number; owner?: string }[]) {
  return view.members.map(({ id, program }) => {
    const partitions = owned.filter(({ owner }) => owner === id).map(({ partition }) => partition)
    return { id, program, partitions }
  })
}

export async function resetOffsets(
  open: OpenTopic,
  keys: GroupKeys,
  to: TopicPosition,
  isDryRun: boolean,
): Promise<OffsetChange[]> {
  const { store, log, topic, call } = open
  const view = await readGroup(store, keys, call)
  const changes = await Promise.all(
    partitionsAt('to', to, topic).map(async (partition) => ({
      partition,
      from: view.offsets.get(partition),
      to: await offsetOf(log, { topic: topic.name, partition }, to, call),
    })),
  )
  if (isDryRun) return changes
  const puts = changes.map(({ partition, to: offset }) =>
    putJson(keys.of('offsets', partition), { offset } satisfies OffsetRecord),
  )
  await changeIdleGroup(open, keys, view, puts)
  for (const { partition, to: offset } of changes)
    log.shared?.showOffset(keys.group, { topic: topic.name, partition }, offset)
  return changes
}

export async function removeGroup(open: OpenTopic, keys: GroupKeys): Promise<void> {
  const { topic, group } = keys
  const view = await readGroup(open.store, keys, open.call)
  if (!view.exists) throw refusal('not-found', `topic '${topic}' has no group '${group}'`, { topic, group })
  const prefixes = [keys.prefix, keys.letters('dead'), keys.letters('replays')]
  const deletes = prefixes.map((prefix): Operation => ({ op: 'delete', ...prefixRange(prefix) }))
  await changeIdleGroup(open, keys, view, deletes)
  for (const partition of view.offsets.keys())
    open.log.shared?.showOffset(group, { topic, partition }, undefined)
}

/** Applies `then` only if the group has no members. One that joins meanwhile changes the plan, failing the write. */
async function changeIdleGroup(
  { store, call }: OpenTopic,
  keys: GroupKeys,
  view: GroupView,
  then: readonly Operation[],
): Promise<void> {
  if (view.members.length > 0) throw hasMembers(keys)
  const { succeeded } = await store.txn({ compare: [writtenAt(keys.plan, view.planRevision)], then }, call)
  if (!succeeded) throw hasMembers(keys)
}

function hasMembers({ topic, group }: GroupKeys): AlthingError {
  return refusal('conflict', `group '${group}' of '${topic}' has members; stop them first`, { topic, group })
}

export function lagOf(
  view: GroupView,
  states: readonly Pick<PartitionDescription, 'partition' | 'start' | 'end'>[],
): GroupLag {
  const partitions = states.map(({ partition, start, end }) => {
    const committed = view.offsets.get(partition)
    const owner = view.owners.get(partition)
    // A group whose offset is outside the partition resumes at its start.
    const next = committed !== undefined && committed >= start && committed <= end ? committed : start
    return { partition, committed, end, lag: end - next, owner: owner && recordIn<OwnerRecord>(owner).member }
  })
  return { total: partitions.reduce((sum, { lag }) => sum + lag, 0), partitions }
}
