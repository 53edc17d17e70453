import type { AuditLog } from '../access/audit-log.ts'
import { withoutSecrets } from '../access/audit-log.ts'
import { asAlthingError } from '../../core/contracts/errors.ts'
import { type Caller, isByInvitation } from './operator-calls.ts'

/** What operators ask for again and again to look at: it changes no data, and has no line in the audit log unless it is refused. */
const looks = /\.(list|status|describe|check|read|hash|health|metrics)$/

/**
 * Does what an operator asks for, between two lines of the audit log. Rejects with `unavailable` (outcome none) when the first cannot be written: nothing is done then.
 * A call by invitation has one line, at its end, and counts as a refusal where it did nothing: strangers must not be able to push other lines out of the log.
 */
export async function auditedOperation<T>(
  audit: AuditLog | undefined,
  operation: { readonly name: string; readonly argument: unknown; readonly caller: Caller },
  work: () => Promise<T>,
): Promise<T> {
  const { name, argument, caller } = operation
  if (audit === undefined || looks.test(name)) return work()
  const call = { who: caller.name, from: caller.remoteAddress, what: name }
  const line = { ...call, action: audit.nextAction() }
  const details = withoutSecrets(argument)
  const isStranger = isByInvitation(name)
  if (!isStranger) await audit.record({ ...line, outcome: 'begun', details })
  try {
    const answer = await work()
    audit.note({ ...line, outcome: 'done', ...(isStranger ? { details } : {}) })
    return answer
  } catch (error) {
    const { code, outcome } = asAlthingError(error)
    if (isStranger && outcome !== 'unknown') audit.denied(call)
    else audit.note({ ...line, outcome: 'failed', details: { code, outcome } })
    throw error
  }
}
