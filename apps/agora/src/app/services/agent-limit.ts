import { type Althing, AlthingError } from '../../althing.ts'
import { atFirstUse } from './service-parts.ts'

/** For what costs a workflow or a task. The gateway keeps an agent on one worker, so each worker counts by itself. */
export function limitPerAgent(althing: Althing, what: string, calls: number): (handle: string) => void {
  const limit = atFirstUse(() => althing.resilience.limit(`agora.${what}`, { calls, every: '1m' }))
  return (handle) => {
    const waitMs = limit().tryTake(handle)
    if (waitMs === 0) return
    const details = { retryAfterMs: Math.ceil(waitMs) }
    throw new AlthingError('overloaded', `at most ${calls} ${what} a minute`, { outcome: 'none', details })
  }
}
