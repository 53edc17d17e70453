import { prefixRange } from '../../core/base/bytes.ts'
import { recordIn } from '../../core/block/key-operations.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import type { CommittedLog } from '../invariants/committed-log.ts'
import type { InvariantViolation } from '../invariants/violation.ts'
import type { SeededRandom } from '../world/seeded-random.ts'
import type { RecipeObservations } from './recipe-observations.ts'
import type { User } from './user.ts'
import { type WorkloadConfiguration, workTtlMs } from './workload-configuration.ts'

/** What a workload can see and do from outside its simulated processes. */
export interface WorkloadStage {
  readonly configuration: WorkloadConfiguration
  readonly observations: RecipeObservations
  /** Everything that the store has committed. */
  readonly log: CommittedLog
  nowMs(): number
  /** A timer outside all processes, which no crash ends. It suits actors such as a client's browser. */
  after(delayMs: number, action: () => void): () => void
  random(name: string): SeededRandom
  /** Pauses a user's process, or else restarts it, at a moment that chance would miss. False once faults are over. */
  strike(user: User, pauseMs?: number): boolean
  /** Isolates a user's machine for this long. Returns false once faults are over, or on an embedded store. */
  cutOff(user: User, durationMs: number): boolean
  /** Moves the leadership of each topic partition to another replica. */
  handOverPartitions(): void
}

/**
 * The simulation of one block: what its users do, and what must hold. `Present` is what a user holds, such as a lock.
 */
export abstract class Workload<Present = unknown> {
  /** No key with one of these prefixes may remain once all users have finished. */
  abstract readonly leavesNothingUnder: readonly string[]
  /** The TTL of leases that the block never renews, and lets expire. */
  readonly unrenewedMs: number = 0
  /** True if it has workers of queues or workflows, whose leases outlast `maxOutage`. */
  readonly hasWorkers: boolean = false
  /** How long the takeover may take. Default: the TTL. */
  readonly takeOverMs: number
  /** How many full rounds of their work the users have completed. */
  rounds = 0
  protected readonly stage: WorkloadStage
  /** Counts rare events that some runs should reach. */
  protected abstract readonly counts: Readonly<Record<string, number>>
  /** What the users hold now, each with its user's name. An entry is removed when that user's process dies. */
  protected readonly present = new Map<Present, string>()

  constructor(stage: WorkloadStage) {
    this.stage = stage
    this.takeOverMs = stage.configuration.ttlMs
  }

  /** A user's program. It runs until it is asked to stop, and any fault may hit it at any moment. */
  abstract use(user: User): Promise<void>

  /** An observer's program. It runs until nothing changes any more. */
  observe?(user: User): Promise<void>

  /** For the takeover test: resolves once the user holds what another can get only after its death. */
  abstract take(user: User): Promise<void>

  /** Resolves once this user has taken over. On a cluster, it is called before the first user is killed. */
  takeOver(user: User): Promise<void> {
    return this.take(user)
  }

  /** Called often, to check invariants. It must change nothing. */
  look(): void {}

  died(process: string): void {
    for (const [each, user] of this.present) if (user.startsWith(`${process}.`)) this.present.delete(each)
  }

  /** Whether all observers know the final state. */
  hasConverged(): boolean {
    return true
  }

  /** Checks the whole run, once it has ended. */
  judge(): InvariantViolation | undefined {
    return undefined
  }

  /** Names the resources that the users contend for, such as `lock1` and `lock2`. */
  protected namesOf(kind: string): string[] {
    return Array.from({ length: this.stage.configuration.things }, (_, i) => `${kind}${i + 1}`)
  }

  /** A key as the store has committed it by now. */
  protected stored(key: string): KeyValue | undefined {
    return this.stage.log.model.range({ key }).kvs[0]
  }

  /** The committed JSON values under a prefix, by the rest of their keys. */
  protected storedUnder<Value>(prefix: string): Map<string, Value> {
    const { kvs } = this.stage.log.model.range(prefixRange(prefix))
    return new Map(kvs.map((kv) => [kv.key.slice(prefix.length), recordIn<Value>(kv)]))
  }

  /** Runs one attempt of a job, step or method. A few are cut off from the store, and run until their signal fires. */
  protected attempt<T>(user: User, work: string, signal: AbortSignal, body: () => Promise<T>): Promise<T> {
    const { configuration, observations } = this.stage
    const ttlMs = this.hasWorkers ? workTtlMs(configuration) : configuration.ttlMs
    return observations.running(user, work, signal, async () => {
      const cutMs = user.random.chance(0.02) ? user.random.between(0, 2 * ttlMs) : 0
      if (cutMs > 0 && this.stage.cutOff(user, cutMs)) await user.pause(cutMs + 1_000, signal)
      return await body()
    })
  }

  reached(): Readonly<Record<string, number>> {
    return this.counts
  }
}

/** The class that a block declares under `workloads`. */
export type WorkloadClass = new (stage: WorkloadStage) => Workload
export type CreateWorkload = (stage: WorkloadStage) => Workload
