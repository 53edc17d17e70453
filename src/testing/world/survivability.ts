import type { SimulatedProcess } from './simulated-process.ts'

/**
 * The faults that the system under test must survive. The injector stays within this rule, so any data loss
 * is a bug.
 */
export interface SurvivabilityRule {
  /** Whether `candidate` may stop while the processes in `down` are already down. */
  mayStop(candidate: SimulatedProcess, down: ReadonlySet<SimulatedProcess>): boolean
  /** Whether the data of `candidate` may be corrupted while the processes in `damaged` await a rebuild. */
  mayDamage(candidate: SimulatedProcess, damaged: ReadonlySet<SimulatedProcess>): boolean
}

/** The rule for majority replication: any number of members may stop, but only a minority may have corrupted data. */
export function minorityOf(members: readonly SimulatedProcess[]): SurvivabilityRule {
  const minority = Math.floor((members.length - 1) / 2)
  return {
    mayStop: (candidate) => members.includes(candidate),
    mayDamage: (candidate, damaged) => {
      const others = members.filter((member) => member !== candidate && damaged.has(member))
      return members.includes(candidate) && others.length < minority
    },
  }
}

/** A rule that forbids crashes and corruption, leaving only network faults, clock faults and stalls. */
export const nothingStops: SurvivabilityRule = { mayStop: () => false, mayDamage: () => false }
