import { oneOf } from '../../core/contracts/one-of.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { consistencies, type ReadOptions } from '../../core/contracts/store.ts'

/** Throws `invalid-argument` for read options that are invalid, or not allowed in a transaction that writes. */
export function checkReadOptions(
  { consistency, maxStalenessMs, session }: ReadOptions,
  onlyReads: boolean,
): void {
  if (consistency !== undefined) oneOf('consistency', consistency, consistencies)
  if (!onlyReads && consistency !== undefined && consistency !== 'linearizable')
    throw invalidArgument('consistency', consistency, `'linearizable' for a transaction that writes`)
  if (maxStalenessMs !== undefined && !isStalenessBound(maxStalenessMs))
    throw invalidArgument('maxStalenessMs', maxStalenessMs, 'milliseconds, 0 or more')
  if (session !== undefined && typeof session?.raise !== 'function')
    throw invalidArgument('session', session, 'a session from althing.shards.session(token)')
}

const isStalenessBound = (ms: number): boolean => Number.isFinite(ms) && ms >= 0 && ms < 2 ** 48
