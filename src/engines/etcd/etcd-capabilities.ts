import { type StoreCapabilities, storeLimits } from '../../core/contracts/store.ts'
import { leavesLeasesToSuccessor, type ServerVersion } from './server-version.ts'

/** The guarantees of every etcd. `docs/engines/etcd.md` lists its limits and defects. */
export const etcdCapabilities: StoreCapabilities = {
  // Writes go through etcd's log, and reads through its ReadIndex.
  linearizable: true,
  // Every member syncs its log before it acknowledges, unless it runs with `--unsafe-no-fsync`.
  durability: 'quorum-disk',
  leaseSurvivesFailover: false,
  // The leader's monotonic clock times the leases.
  timeAuthority: 'server',
  // etcd checks for expired leases twice a second, and a new leader adds an election timeout.
  leaseExpiryResolutionMs: 2_000,
  leaseTtlStepMs: 1_000,
  // Revisions only grow, even over restarts.
  fencing: true,
  watchResume: true,
  // Older servers report progress only at their own interval, which is this by default.
  watchProgressMsMin: 600_000,
  exactlyOnce: false,
  // etcd limits a request to 1.5 MiB by default, and its encoding needs some of that.
  limits: { ...storeLimits, txnBytesMax: 1_440 * 1024 },
}

/** The guarantees of these servers. On an old version, leases are safe only if a lone member cannot be deposed. */
export function etcdCapabilitiesOf(version: ServerVersion, members: number): StoreCapabilities {
  return members === 1 || leavesLeasesToSuccessor(version)
    ? { ...etcdCapabilities, leaseSurvivesFailover: true }
    : { ...etcdCapabilities, remedy: 'upgrade etcd to 3.4.31, 3.5.13 or later' }
}
