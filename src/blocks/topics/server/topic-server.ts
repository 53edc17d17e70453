import { asAlthingError, refusal, withOutcome } from '../../../core/contracts/errors.ts'
import type { Partition } from '../../../core/contracts/log.ts'
import { checkPartition, checkTopicName } from '../../../core/contracts/log-arguments.ts'
import type { World } from '../../../core/contracts/world.ts'
import { isCommand, isAppend } from '../model/commands.ts'
import type { GroupId } from '../../../cluster/replication/group-id.ts'
import type { ReplicatedGroup } from '../../../cluster/replication/replicated-group.ts'
import type { Callback, GroupCopy } from '../../../cluster/store/group-copy.ts'
import { PartitionHost } from './log/partition-host.ts'
import type { TopicCatalog } from './log/topic-catalog.ts'
import type { KnownGroups } from '../../../cluster/groups/known-groups.ts'
import type { AddressBook } from '../../../cluster/members/address-book.ts'
import type { Plain } from '../../../cluster/operating/operator-calls.ts'
import { isWhole, malformed } from '../../../cluster/client/protocol.ts'
import { whenCurrent } from '../../../cluster/node/when-current.ts'
import { topicVerbs } from './topic-calls.ts'
import { sealedError, type Seals } from '../../../core/contracts/seals.ts'
import { decodeQuery } from './log/queries.ts'

export interface TopicNode {
  readonly world: World
  /** This node's replica of group 1. */
  readonly group: ReplicatedGroup
  readonly catalog: TopicCatalog
  readonly groups: KnownGroups
  readonly copies: ReadonlyMap<GroupId, GroupCopy>
  readonly book: AddressBook
  seals(): Seals
}

/** The client that made a request, as its connection knows it. */
export interface TopicCaller {
  /** Runs `work` if the caller has the permission on the topic, and otherwise answers the request with an error. */
  whenAllowed(topic: string, right: 'read' | 'write', work: () => void): void
  may(topic: string, right: 'read' | 'write'): boolean
  /** Makes an audited operator call in the caller's name. */
  operate(name: string, argument: Plain): Promise<Plain>
  readonly done: Callback<unknown>
}

// Serves a request of the protocol method `topics` (see `topicVerbs`) on one node. It first waits until this replica
// has reached the client's `index`. It never forwards batches, but redirects to the leader.
export function serveTopics(node: TopicNode, body: unknown, caller: TopicCaller): void {
  const { group, catalog } = node
  const [verb, index, name, more, bytes] = Array.isArray(body) ? (body as unknown[]) : []
  if (!isWhole(index)) throw malformed('topic request')
  if (verb === topicVerbs.list) {
    whenCurrent(group, caller.done, () => listTopics(node, caller))
    return
  }
  const topic = checkTopicName(name)
  const operate = (call: string, argument: Plain): void =>
    caller.whenAllowed(topic, 'write', () => {
      caller.operate(call, argument).then(
        (answer) => caller.done(undefined, answer),
        (error: unknown) => caller.done(asAlthingError(error), undefined),
      )
    })
  if (verb === topicVerbs.create) operate('topic.create', { ...(more as object), name: topic })
  else if (verb === topicVerbs.remove) operate('topic.remove', topic)
  else if (verb === topicVerbs.ask && bytes instanceof Uint8Array) {
    const partition = { topic, partition: more as number }
    checkPartition(partition)
    caller.whenAllowed(topic, isCommand(bytes) ? 'write' : 'read', () => {
      const ask = (): void => askLeader(node, partition, bytes, caller.done)
      if (group.appliedIndex >= index && catalog.has(topic)) ask()
      else whenCurrent(group, caller.done, ask)
    })
  } else throw malformed('topic request')
}

function listTopics({ catalog, group }: TopicNode, caller: TopicCaller): void {
  const topics = catalog.all
    .map(({ settings }) => settings)
    .filter(({ name }) => caller.may(name, 'read') || caller.may(name, 'write'))
  caller.done(undefined, [group.appliedIndex, topics])
}

function askLeader(
  node: TopicNode,
  partition: Partition,
  request: Uint8Array,
  done: Callback<unknown>,
): void {
  const id = node.catalog.groupOf(partition)
  const replica = node.copies.get(id)
  if (!(replica instanceof PartitionHost) || replica.group.role !== 'leader')
    throw redirectError(node, partition, id, replica)
  const { log: logSeal, store } = node.seals()
  if (logSeal !== undefined) {
    // A migration has sealed the log. If the store has stayed, its consumers' offsets now refer to the new log.
    const movedAlone = logSeal !== store
    if (isAppend(request) || (movedAlone && isFromConsumer(request))) throw sealedError(logSeal)
  }
  replica.ask(request, (error, answer) => {
    // A replica that has moved to another node reports `closed`, but this node is still running, so redirect.
    const isGone = error?.code === 'closed'
    done(isGone ? withOutcome(redirectError(node, partition, id), 'unknown') : error, answer)
  })
}

function redirectError(node: TopicNode, { topic, partition }: Partition, id: GroupId, replica?: GroupCopy) {
  const { world, groups, book } = node
  const members = groups.all.get(id)?.members ?? []
  // Without a known leader, redirect to a random member, because a fixed one might be dead.
  const leader =
    replica?.group.leader ?? members[world.random.integer(0, Math.max(0, members.length - 1))] ?? 0
  const problem =
    leader === 0
      ? `partition ${partition} of topic ${topic} has no leader: a quorum of its replicas is needed`
      : `this node does not lead partition ${partition} of topic ${topic}`
  return refusal('unavailable', problem, { leader, ask: book.addressOf(leader) })
}

/** Whether the request is a consumer's, which waits or seeks. A repeated migration does neither. */
function isFromConsumer(request: Uint8Array): boolean {
  const query = isCommand(request) ? undefined : decodeQuery(request)
  return query?.type === 'offsetAt' || (query?.type === 'read' && query.waitMs > 0)
}
