import type { CommittedLog } from '../../../testing/invariants/committed-log.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import type { Simulation } from '../../../testing/world/simulation.ts'
import type { RecipeConfiguration } from './recipe-configuration.ts'
import type { RecipeObservations } from '../../../testing/recipe-simulation/recipe-observations.ts'
import type { NamedProgram } from './user-process.ts'

/** What the beds of all engines are made of. */
export interface BedOptions {
  readonly simulation: Simulation
  readonly configuration: RecipeConfiguration
  violated(violation: InvariantViolation): void
  readonly observations: RecipeObservations
  /** Users of a process have died. */
  died(user: string): void
  /** Users are asked to end, and then observers. */
  readonly phase: { isStopping: boolean; isClosing: boolean }
}

/** Where a recipe runs: an engine, processes with users in them, and faults. */
export interface RecipeBed {
  /** All that the store committed. */
  readonly log: CommittedLog
  /** A thread renews leases here, which a blocked loop does not hold up. */
  readonly hasRenewalThread: boolean
  /** So much later than the ttl may an end be seen: resolution of expiry, election of a leader, start of a process. */
  readonly lateMs: number
  /** Users and faults set to work. */
  start(users: readonly NamedProgram[], observers: readonly NamedProgram[]): void
  /** All faults end, and every process runs. */
  heal(): void
  readonly areUsersDone: boolean
  readonly areObserversDone: boolean
  /** Lets the first of a succession begin. */
  enter(first: NamedProgram): void
  /** Lets the next wait for it, where it can. */
  queue(next: NamedProgram): void
  /** Kills the first. What was to wait for it, and cannot before, begins now. */
  killFirst(): void
  /** Kills the next one too. The store goes on. */
  killNext(): void
  /** Another copy of each partition takes the lead, where there is one: then its files are read. */
  handOverPartitions(): void
  /** How often each class of faults really happened. */
  faults(): Record<string, number>
  reached(): Record<string, number>
  readonly steps: number
}
