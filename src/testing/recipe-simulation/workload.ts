import type { CommittedLog } from '../invariants/committed-log.ts'
import type { InvariantViolation } from '../invariants/violation.ts'
import type { SeededRandom } from '../world/seeded-random.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { RecipeObservations } from './recipe-observations.ts'
import type { User } from './user.ts'
import { type WorkloadConfiguration, workTtlMs } from './workload-configuration.ts'

/** What a workload may look at, without being a user. */
export interface WorkloadStage {
  readonly configuration: WorkloadConfiguration
  readonly observations: RecipeObservations
  /** The truth: all that the store committed. */
  readonly log: CommittedLog
  nowMs(): number
  /** For what is outside of all processes, and dies with none of them: the browsers of clients. */
  after(delayMs: number, action: () => void): () => void
  random(name: string): SeededRandom
  /** Stops a user's process for so long, or else kills and restarts it: for moments too short to be hit by chance. False when faults are over. */
  strike(user: User, pauseMs?: number): boolean
  /** Cuts a user's machine off from all others for so long. False when faults are over, or there is no other. */
  cutOff(user: User, durationMs: number): boolean
  /** See `RecipeBed`. */
  handOverPartitions(): void
}

/** One recipe at work: what its users do, what they record, and what must hold. */
export abstract class Workload<Present = unknown> {
  /** The beginnings of keys of which none may be left once all users have gone. */
  abstract readonly leavesNothingUnder: readonly string[]
  /** The ttl of leases that the recipe never renews, and leaves to end by themselves. */
  readonly unrenewedMs: number = 0
  /** It has workers of queues or workflows, whose leases outlast `maxOutage`. */
  readonly hasWorkers: boolean = false
  /** How often users have got through the whole of what they do. */
  rounds = 0
  protected readonly stage: WorkloadStage
  /** How often things happened that should happen in some runs. */
  protected abstract readonly counts: Readonly<Record<string, number>>
  /** What users have now, each with the name of its user: forgotten when their process dies. */
  protected readonly present = new Map<Present, string>()

  constructor(stage: WorkloadStage) {
    this.stage = stage
  }

  /** Goes on until it is asked to stop. All faults may hit it at any moment. */
  abstract use(user: User): Promise<void>

  /** Watches from outside; goes on until nothing changes any more. */
  observe?(user: User): Promise<void>

  /** Resolves when the user has what another can have only after its death. It is then killed. */
  abstract take(user: User): Promise<void>

  /** Resolves when the death of the first has been made good. On engine `cluster` it is at it before the first dies. */
  takeOver(user: User): Promise<void> {
    return this.take(user)
  }

  /** Time that this may take. */
  get takeOverMs(): number {
    return this.stage.configuration.ttlMs
  }

  /** Called often, at any moment of true time. Must change nothing. */
  look(): void {}

  died(process: string): void {
    for (const [each, user] of this.present) if (user.startsWith(`${process}.`)) this.present.delete(each)
  }

  /** All observers know the last state. */
  hasConverged(): boolean {
    return true
  }

  /** Of the whole run, once it has ended. */
  judge(): InvariantViolation | undefined {
    return undefined
  }

  /** Runs one attempt of a job, step or method. A few lose the store, and go on until they are told to stop. */
  protected attempt<T>(user: User, work: string, signal: AbortSignal, body: () => Promise<T>): Promise<T> {
    const { configuration, observations } = this.stage
    const ttlMs = this.hasWorkers ? workTtlMs(configuration) : configuration.ttlMs
    return observations.running(user, work, signal, async () => {
      const cutMs = user.random.chance(0.02) ? user.random.between(0, 2 * ttlMs) : 0
      if (cutMs > 0 && this.stage.cutOff(user, cutMs)) await pause(user.world, cutMs + 1_000, signal)
      return await body()
    })
  }

  reached(): Readonly<Record<string, number>> {
    return this.counts
  }
}

export type CreateWorkload = (stage: WorkloadStage) => Workload
