import { checkLeasesEnded } from '../invariants/lease-ends.ts'
import type { CommittedLog } from '../invariants/committed-log.ts'
import { InvariantViolation } from '../invariants/violation.ts'
import type { Simulation } from '../world/simulation.ts'

export type MustCome = (
  invariant: string,
  what: string,
  limitMs: number,
  isSo: () => boolean,
) => Promise<void>

/** Lets the world run until something is so; the invariant is broken when that takes longer than `limitMs`. */
export function mustComeIn(simulation: Simulation): MustCome {
  return async (invariant, what, limitMs, isSo) => {
    const cancel = simulation.after(limitMs, () => {
      const message = `expected within ${limitMs} ms after the last fault, but still not true: ${what}`
      simulation.fail(message, new InvariantViolation(invariant, message))
    })
    await simulation.runUntil(isSo)
    cancel()
  }
}

/** Nobody renews leases any more: they must end, and their keys with them. */
export async function mustEndLeases(
  simulation: Simulation,
  { model }: CommittedLog,
  limitMs: number,
): Promise<void> {
  const startedMs = simulation.nowMs
  await simulation.runUntil(() => model.leases().length === 0 || simulation.nowMs >= startedMs + limitMs)
  const hanging = model.range({ key: '', end: null }).kvs.filter(({ lease }) => lease !== 0)
  mustHold(simulation, checkLeasesEnded(model.leases(), hanging, simulation.nowMs - startedMs))
}

/** Ends the run when an invariant is broken. */
export function mustHold(simulation: Simulation, violation: InvariantViolation | undefined): void {
  if (violation === undefined) return
  simulation.fail(violation.message, violation)
  throw simulation.failure as Error
}
