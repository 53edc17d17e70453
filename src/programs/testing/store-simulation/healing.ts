import type { KeyRange } from '../../../core/contracts/store.ts'
import { eventKey } from '../../../core/model/key-span.ts'
import { type EventLog, isInRange, type RevisionEvents } from '../../../testing/checkers/event-log.ts'
import { ClientProcess, type ClientProgram } from './client-process.ts'
import { maxLeaseTtlMs } from './lease-client.ts'
import { observedStore, recordedCalls } from './observed-store.ts'
import { isSettled } from '../../../cluster/groups/group-descriptor.ts'
import { isJoint, membersOf } from '../../../protocols/raft/configuration.ts'
import type { NodeId } from '../../../protocols/raft/types.ts'
import type { GroupUnderTest } from '../../../testing/store-simulation/group-under-test.ts'
import type { StoreRun } from './simulate-store.ts'
import { mustComeIn, mustEndLeases, mustHold } from '../../../testing/store-simulation/within.ts'
import { attempt } from '../../../testing/store-simulation/client-calls.ts'

/** How long recovery may take after all faults end, in simulated milliseconds. */
export const healingLimits = {
  /** The time allowed for a new client to write and read every kind of key. */
  servesMs: 20_000,
  /** The time allowed for all calls in flight to finish. */
  callsEndMs: 30_000,
  /** The time allowed for watchers to catch up. A watch takes 25 s to detect a silent node. */
  watchesMs: 60_000,
  /** The time allowed for unrenewed leases to expire. */
  leasesMs: 4 * maxLeaseTtlMs,
  convergeMs: 30_000,
  /** The time allowed for removed nodes and groups to disappear. */
  tidyMs: 40_000,
  /** The time allowed for every group to regain its replicas, and for nodes to confirm deleting surplus ones. */
  copiesMs: 60_000,
} as const

/** Ends all faults. The cluster must serve again, calls and leases end, watchers catch up, and replicas converge. */
export async function heal(run: StoreRun): Promise<void> {
  const { simulation, cluster } = run
  const { leasesMs, watchesMs, convergeMs, tidyMs, copiesMs } = healingLimits
  const mustCome = mustComeIn(simulation)
  await expectServing(run)
  await mustEndLeases(simulation, run.log, leasesMs)
  const groups = [...cluster.groups.values()]
  await mustCome('watch-delivery', 'every watcher has received all events', watchesMs, () =>
    groups.every(haveWatchesCaughtUp),
  )
  await mustCome('replicas-converge', 'all nodes have applied the same log entries', convergeMs, () =>
    haveConverged(run),
  )
  await mustCome('removed-stays-out', 'everything that was removed has been cleaned up', tidyMs, () =>
    isTidy(run),
  )
  await mustCome('groups-whole', 'every group has all its replicas', copiesMs, () => areWhole(run))
  mustHold(simulation, cluster.checkReplicas())
}

/** Ends all faults. A new client must then be served, and every call must end. */
export async function expectServing(run: StoreRun): Promise<void> {
  const { simulation, clients } = run
  const { servesMs, callsEndMs } = healingLimits
  const mustCome = mustComeIn(simulation)
  run.faulty.heal()
  const probe = new ClientProcess(run.clientOptions, 'probe', useAll)
  await mustCome('serves-after-healing', 'a new client is served', servesMs, () => probe.isDone)
  run.stop()
  await mustCome('calls-end', 'every call has ended', callsEndMs, () => clients.every(({ isDone }) => isDone))
}

/** Writes and reads every kind of key. */
const useAll: ClientProgram = async (context) => {
  const calls = recordedCalls(context, context.name, observedStore(context, context.name))
  for (const call of [() => calls.put('k1'), () => calls.txn(['m2'], ['m1']), () => calls.get('k1')])
    while ((await attempt<unknown>(context, call)) === undefined);
}

/** Whether every live watch has received the last event of its range. */
function haveWatchesCaughtUp({ observations, log }: GroupUnderTest): boolean {
  return observations.watches.every(
    (watch) => !watch.isLive || watch.toldUntil >= lastRevisionOf(log.events, watch.request),
  )
}

export function lastRevisionOf(events: EventLog, range: KeyRange): number {
  for (let i = events.revisions.length - 1; i >= 0; i--) {
    const { revision, events: changes } = events.revisions[i] as RevisionEvents
    if (changes.some((event) => isInRange(range, eventKey(event)))) return revision
  }
  return 0
}

/** Whether every live member has applied the whole log of each of its groups, with no membership change half done. */
function haveConverged({ cluster }: StoreRun): boolean {
  const existing = new Set([1, ...cluster.records.groups.map(({ id }) => id)])
  const nodes = new Map(cluster.nodes.map((node) => [node.id, node]))
  for (const [id, { configuration, log }] of cluster.groups) {
    if (!existing.has(id)) continue
    if (isJoint(configuration)) return false
    for (const member of membersOf(configuration)) {
      if (cluster.isOut(member)) continue
      const replica = nodes.get(member)?.groups.get(id)
      if (replica === undefined || replica.group.appliedIndex !== log.index) return false
    }
  }
  return true
}

/** Whether every removed member has stopped, and no node still has a removed group. */
function isTidy({ cluster }: StoreRun): boolean {
  const members = membersOf(cluster.own.configuration)
  const groups = new Set([1, ...cluster.records.groups.map(({ id }) => id)])
  return cluster.nodes.every(
    (node) =>
      cluster.isOut(node.id) ||
      ((cluster.isInvited(node.id) || members.includes(node.id)) &&
        [...node.groups.keys()].every((id) => groups.has(id))),
  )
}

/**
 * Whether every group has all the replicas that it wants and can have, all of them voters, and every former holder
 * has confirmed its deletion. A group is exempt if it waits for a node that has lost its disk ("is out").
 */
function areWhole({ cluster }: StoreRun): boolean {
  const members = cluster.own.configuration.voters.filter((id) => cluster.isInvited(id))
  const isLiveVoter = (id: NodeId): boolean => members.includes(id) && !cluster.isOut(id)
  return cluster.records.groups.every((group) => {
    const holders = [...new Set([...group.members, ...group.placed])]
    if (holders.some((id) => cluster.isOut(id))) return true
    const liveVoters = members.filter(isLiveVoter)
    const replicas = group.members.filter(isLiveVoter).length
    return (
      replicas === Math.min(group.replicas, liveVoters.length) &&
      isSettled(group) &&
      !group.former.some(isLiveVoter)
    )
  })
}
