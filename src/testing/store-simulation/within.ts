import { checkLeasesEnded } from '../invariants/lease-ends.ts'
import type { CommittedLog } from '../invariants/committed-log.ts'
import { InvariantViolation } from '../invariants/violation.ts'
import type { Simulation } from '../world/simulation.ts'

export type MustCome = (
  invariant: string,
  what: string,
  limitMs: number,
  condition: () => boolean,
) => Promise<void>

/** Returns a function that runs the simulation until a condition holds, and fails it if that exceeds `limitMs`. */
export function mustComeIn(simulation: Simulation): MustCome {
  return async (invariant, what, limitMs, condition) => {
    const cancel = simulation.after(limitMs, () => {
      const message = `expected within ${limitMs} ms after the last fault, but still not true: ${what}`
      simulation.fail(message, new InvariantViolation(invariant, message))
    })
    await simulation.runUntil(condition)
    cancel()
  }
}

/** Call it once nobody renews leases any more. They must then expire, and their keys be deleted. */
export async function mustEndLeases(
  simulation: Simulation,
  { model }: CommittedLog,
  limitMs: number,
): Promise<void> {
  const startedMs = simulation.nowMs
  await simulation.runUntil(() => model.leases().length === 0 || simulation.nowMs >= startedMs + limitMs)
  const leasedKeys = model.range({ key: '', end: null }).kvs.filter(({ lease }) => lease !== 0)
  mustHold(simulation, checkLeasesEnded(model.leases(), leasedKeys, simulation.nowMs - startedMs))
}

/** Fails the run, and throws, if there is a violation. */
export function mustHold(simulation: Simulation, violation: InvariantViolation | undefined): void {
  if (violation === undefined) return
  simulation.fail(violation.message, violation)
  throw simulation.failure as Error
}
