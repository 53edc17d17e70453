import { type StoreCapabilities, storeLimits } from '../../core/contracts/store.ts'
import { leavesLeasesToSuccessor, type ServerVersion } from './server-version.ts'

/** The guarantees of every etcd. `docs/engines/etcd.md` lists its limits and defects. */
export const etcdCapabilities: StoreCapabilities = {
  // Writes go through etcd's log, and reads through its ReadIndex.
  linearizable: true,
  // Every member syncs its log before it acknowledges, unless it runs with `--unsafe-no-fsync`.
  durability: 'quorum-disk',
  leaseSurvivesFailover: false,
  // The monotonic clock of the leader.
  timeAuthority: 'server',
  // etcd looks for leases that have ended twice a second, and a new leader adds an election's time.
  leaseExpiryResolutionMs: 2_000,
  leaseTtlStepMs: 1_000,
  // Revisions only grow, even over restarts.
  fencing: true,
  watchResume: true,
  // Older servers report at an interval of their own, which is this unless their operator says otherwise.
  watchProgressMsMin: 600_000,
  exactlyOnce: false,
  // A request of etcd has at most 1.5 MiB unless its operator says otherwise, of which some is for the form.
  limits: { ...storeLimits, txnBytesMax: 1_440 * 1024 },
}

/** What those servers guarantee: of an old version leases are safe only where there is one member, which nobody can depose. */
export function etcdCapabilitiesOf(version: ServerVersion, members: number): StoreCapabilities {
  return members === 1 || leavesLeasesToSuccessor(version)
    ? { ...etcdCapabilities, leaseSurvivesFailover: true }
    : { ...etcdCapabilities, remedy: 'upgrade etcd to 3.4.31, 3.5.13 or later' }
}
