import { sum } from '../../../core/base/sum.ts'
import type { CommittedLog } from '../../../testing/invariants/committed-log.ts'
import type { GroupUnderTest } from '../../../testing/store-simulation/group-under-test.ts'
import type { StoreRun } from './simulate-store.ts'
import type { StoreCluster } from '../../../testing/store-simulation/store-cluster.ts'

export function sumOver({ groups }: StoreCluster, count: (group: GroupUnderTest) => number): number {
  return sum([...groups.values()].map(count))
}

/** The counters that the clients keep, all at zero. */
export const clientCounts = {
  backups: 0,
  restores: 0,
  refusedStrangers: 0,
  refusedReaders: 0,
  /** How often the store refused a write for lack of space, and accepted one again after space was freed. */
  quotaHit: 0,
  quotaFreed: 0,
  invitations: 0,
  removals: 0,
  /** Removals of a member that was the leader at the time. */
  leaderRemovals: 0,
  replacements: 0,
  promotions: 0,
  wipes: 0,
  groupsCreated: 0,
  groupsRemoved: 0,
}

export type ClientCounts = typeof clientCounts

/** Counts the rare events that a run has reached. A sweep proves nothing about an event that never happened. */
export function reachedIn({ observations, cluster, log, clientOptions }: StoreRun): Record<string, number> {
  const { watches, locks, answers } = observations
  const { configuration, counts } = clientOptions
  const ofType = (of: CommittedLog, type: string): number =>
    of.commands.filter(({ command }) => command.type === type).length
  const sumOfCounts = (name: keyof GroupUnderTest['counts']): number =>
    sumOver(cluster, (group) => group.counts[name])
  return {
    restarts: sumOver(cluster, ({ view }) => view.restarts),
    refusals: cluster.refusals,
    resyncs: watches.filter(({ batches }) => batches.some(({ kind }) => kind === 'resync')).length,
    tenures: locks.tenures.length,
    expiries: ofType(log, 'expireLeases'),
    unknownWrites: answers.filter((answer) => answer.kind === 'write' && answer.outcome === 'unknown').length,
    repeats: countRepeats(log),
    snapshotsInstalled: sumOfCounts('snapshotsInstalled'),
    copiesReturned: sumOfCounts('copiesReturned'),
    jointChanges: sumOfCounts('jointChanges'),
    learners: cluster.own.counts.learnersAdded,
    votersRemoved: cluster.own.counts.votersRemoved,
    groups: cluster.groups.size - 1,
    groupCalls: sumOver(cluster, ({ id, observations: { keys } }) => (id === 1 ? 0 : keys.calls)),
    checkpoints: ofType(log, 'checkpoint'),
    compactions: sumOver(cluster, (group) => ofType(group.log, 'compact')),
    givenUpFull: sumOfCounts('givenUpFull'),
    givenUpSlow: sumOfCounts('givenUpSlow'),
    leaseReads: sumOfCounts('leaseReads'),
    withAccess: configuration.hasAccess ? 1 : 0,
    ...counts,
    ...(configuration.sync && {
      epochs: sumOfCounts('epochs'),
      leftSync: sumOfCounts('leftSync'),
      joinedSync: sumOfCounts('joinedSync'),
    }),
  }
}

/** Commands that are in the log more than once: retries whose first attempt had arrived. */
function countRepeats(log: CommittedLog): number {
  const stamps = log.commands.flatMap(({ command }) =>
    'session' in command && command.session !== 0 ? `${command.session}/${command.sequence}` : [],
  )
  return stamps.length - new Set(stamps).size
}
