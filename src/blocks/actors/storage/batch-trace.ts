import { isAnyTraced, type Operation } from '../../../core/contracts/tracing.ts'
import type { Request } from '../actor-parts.ts'

/** Runs a batch's `work` in the trace of one of its calls, preferably a sampled one (flag 1). */
export function inTraceOf<T>(requests: () => readonly Pick<Request, 'operation'>[], work: () => T): T {
  if (!isAnyTraced()) return work()
  let chosen: Operation | undefined
  for (const { operation } of requests()) {
    if (operation?.context === undefined || operation.outcome !== undefined) continue
    if ((operation.context.flags & 1) === 1) return operation.run(work)
    chosen ??= operation
  }
  return chosen === undefined ? work() : chosen.run(work)
}
