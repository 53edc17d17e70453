import type { LeaseId, LeaseStatus } from '../../core/contracts/store.ts'
import { InvariantViolation } from './violation.ts'

/** Checks that leases have expired, and their keys are deleted, after renewals stopped. */
export function checkLeasesEnded(
  leases: readonly LeaseStatus[],
  keysWithLease: readonly { readonly key: string; readonly lease: LeaseId }[],
  waitedMs: number,
): InvariantViolation | undefined {
  const [lease] = leases
  if (lease !== undefined) {
    const what = `lease ${lease.lease} of ${lease.ttlMs} ms`
    return new InvariantViolation(
      'lease-ends',
      `${what} still exists ${waitedMs} ms after the last client has gone`,
    )
  }
  const orphan = keysWithLease[0]
  if (orphan === undefined) return undefined
  const what = `${JSON.stringify(orphan.key)} still exists after its lease ${orphan.lease} has ended`
  return new InvariantViolation('lease-ends', what)
}
