import { type AuditLog, withoutSecrets } from '../access/audit-log.ts'
import { asAlthingError } from '../../core/contracts/errors.ts'
import { type Caller, isByInvitation } from './operator-calls.ts'

/** Read-only operations that operators poll. They are written to the audit log only if denied. */
const readOnlyNames = /\.(list|status|describe|check|read|hash|health|metrics)$/

/**
 * Runs an admin operation between two audit entries. If the first cannot be written, it rejects with `unavailable`,
 * and nothing runs. A join by invitation, which anyone may attempt, gets only one entry, and counts as a denial if it
 * did nothing. So strangers cannot push other entries out of the log.
 */
export async function auditedOperation<T>(
  audit: AuditLog | undefined,
  operation: { readonly name: string; readonly argument: unknown; readonly caller: Caller },
  work: () => Promise<T>,
): Promise<T> {
  const { name, argument, caller } = operation
  if (audit === undefined || readOnlyNames.test(name)) return work()
  const call = { who: caller.name, from: caller.remoteAddress, what: name }
  const entry = { ...call, action: audit.nextAction() }
  const details = withoutSecrets(argument)
  const isJoin = isByInvitation(name)
  if (!isJoin) await audit.record({ ...entry, outcome: 'begun', details })
  try {
    const answer = await work()
    audit.note({ ...entry, outcome: 'done', ...(isJoin ? { details } : {}) })
    return answer
  } catch (error) {
    const { code, outcome } = asAlthingError(error)
    if (isJoin && outcome !== 'unknown') audit.denied(call)
    else audit.note({ ...entry, outcome: 'failed', details: { code, outcome } })
    throw error
  }
}
