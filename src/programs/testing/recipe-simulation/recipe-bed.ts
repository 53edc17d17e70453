import type { CommittedLog } from '../../../testing/invariants/committed-log.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import type { SharedByUsers } from '../../../testing/recipe-simulation/user.ts'
import type { RecipeConfiguration } from './recipe-configuration.ts'
import type { NamedProgram } from './user-process.ts'

export interface BedOptions extends SharedByUsers {
  readonly configuration: RecipeConfiguration
  violated(violation: InvariantViolation): void
  /** Called for each user of a process that has died. */
  died(user: string): void
}

/** The fixture in which a block's workload is simulated: a store engine, processes that run users, and faults. */
export interface RecipeBed {
  /** Everything that the store has committed. */
  readonly log: CommittedLog
  /** True if a thread renews the leases, so a blocked event loop does not lose them. */
  readonly hasRenewalThread: boolean
  /** How long after its TTL a lease may be seen to end. It covers the expiry timer, an election and a process start. */
  readonly lateMs: number
  /** Starts the programs and the faults. */
  start(users: readonly NamedProgram[], observers: readonly NamedProgram[]): void
  /** Ends all faults, and restarts every stopped process. */
  heal(): void
  readonly areUsersDone: boolean
  readonly areObserversDone: boolean
  /** The takeover test calls these four in order. This one starts the first holder, such as of a lock. */
  enter(first: NamedProgram): void
  /** Starts the successor, which waits for the holder. An embedded store starts it only in `killFirst`. */
  queue(next: NamedProgram): void
  killFirst(): void
  /** Kills the successor. The store keeps running. */
  killNext(): void
  /** Moves the leadership of each partition to another replica, if there is one, so that its files get read. */
  handOverPartitions(): void
  /** How often each class of fault has happened. */
  faults(): Record<string, number>
  reached(): Record<string, number>
  readonly steps: number
}
