import { outlastingTtlMs } from '../../../core/block/outages.ts'
import { drainWithin, type ShutdownBudget } from '../../../core/block/shutdown-budget.ts'
import type { LeaseParts } from '../../../core/block/store-parts.ts'
import { untilTickMs, forUpkeep } from '../../../core/contracts/beat.ts'
import { isPermanent } from '../../../core/contracts/background-failure.ts'
import { assertKnownOptions, warnOfNoEffect } from '../../../core/contracts/known-options.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import type { Duration } from '../../../core/base/duration.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { hostOf } from '../../../core/contracts/address.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { LeaseId } from '../../../core/contracts/store.ts'
import { pause, settledWithin, untilAborted } from '../../../core/contracts/waiting.ts'
import { insist } from '../../../core/block/insist.ts'
import { putJson, recordIn } from '../../../core/block/key-operations.ts'
import type { KeptLease } from '../../../core/leases/kept-lease.ts'
import { onOwnLease } from '../../../core/leases/own-lease.ts'
import { checkedName, leaseTtlMs, nameOfSegment, randomId } from '../../../core/block/names.ts'
import { untilOlderProcessesLeave } from '../../../core/block/older-processes.ts'
import { followRange, type RangeState } from '../../../core/block/range-follower.ts'
import type { FileService } from '../../files/file-service.ts'
import { keys, runKey } from '../compute-keys.ts'
import { ShuffleStore } from '../map-reduce/shuffle-store.ts'
import type { Labels, RunRecord, WorkerRecord } from '../records.ts'
import { resourceNames } from '../resources.ts'
import type { FitScore } from '../scheduling/fit-score.ts'
import { alarmsOf } from '../scheduling/room.ts'
import { schedule } from '../scheduling/scheduler.ts'
import { checkedLabels } from '../task-options.ts'
import { Attempt, type AttemptParts } from './attempt.ts'
import { graceMs, type Machine, type MachineOptions } from './machine.ts'
import { RefusalLog } from '../../../core/retries/refusal-wait.ts'
import { interrupt } from '../../../core/block/interrupt.ts'
import { warningIfSlow } from '../../../core/block/slow-close.ts'
import { version } from '../../../core/base/version.ts'

/** Options for joining the pool as a worker. */
export interface ComputeWorkerOptions extends MachineOptions {
  /** The worker's name. Default: the host name. */
  readonly name?: string
  /** The worker's zone, such as a rack or data centre, matched by a task's `near` option. */
  readonly zone?: string
  /** Labels that tasks can require with their `labels` option. */
  readonly labels?: Labels
  /** The programs that tasks may start here, with any arguments. Default: none. */
  readonly commands?: readonly string[]
  /**
   * The `HOST:PORT` at which other workers fetch map-reduce data. The scheduler also uses the host to run tasks near
   * their input files. Default: a free port on the address through which this worker reaches the store.
   */
  readonly address?: string
  /**
   * If the worker dies, its tasks are reassigned within this time. Default: `'10s'`, or as long as it takes to outlast
   * the `maxOutage` of `open`. An explicit `maxOutage` also raises a `ttl` that you set.
   */
  readonly ttl?: Duration
  /** Whether this worker can be elected as the scheduler. At least one must allow it. Default: true. */
  readonly schedules?: boolean
  /**
   * A custom function that ranks workers for each task, used instead of `placement`. Pass the same function
   * to every worker, because any of them can become the scheduler.
   */
  readonly score?: FitScore
}

export interface WorkerParts extends LeaseParts {
  readonly program: string
  readonly machine: Machine
  files(): FileService
}

const machineOptions = [...resourceNames, 'tasks', 'isolation', 'folders', 'scratch', 'signal']
const ownOptions = ['name', 'zone', 'labels', 'commands', 'address', 'ttl', 'schedules', 'score']
const measureMs = 2_000
/** The share of a worker's memory that cached data sets may use. The excess goes to disk. */
const cacheShare = 0.25

/** Runs the tasks that the scheduler assigns. If it loses its lease, it stops them all and rejoins under a new id. */
export class ComputeWorker {
  /** Resolves when the worker has first registered in the store. */
  readonly joined: Promise<void>
  /** Resolves when the worker has closed. Never rejects. */
  readonly closed: Promise<void>
  readonly #parts: WorkerParts
  readonly #facts: Omit<WorkerRecord, 'isDraining' | 'measured'>
  readonly #shuffle: ShuffleStore
  readonly #joined = Promise.withResolvers<void>()
  readonly #closing = new AbortController()
  readonly #running = new Map<Attempt, Promise<void>>()
  #wake = new AbortController()
  #isDraining = false

  /** Throws `invalid-argument`. */
  constructor(parts: WorkerParts, options: ComputeWorkerOptions) {
    const { world, machine } = parts
    this.#parts = parts
    assertKnownOptions(options, [...machineOptions, ...ownOptions])
    const ttlMs = leaseTtlMs('ttl', options.ttl ?? '10s')
    this.#shuffle = new ShuffleStore({
      ...parts,
      address: options.address,
      maxKeptBytes: machine.capacity.memory * cacheShare,
    })
    this.#facts = factsOf(parts, options)
    const { signal } = this.#closing
    const onError = (error: unknown): void => {
      if (isPermanent(error)) this.#joined.reject(error)
    }
    const ownTtlMs = outlastingTtlMs(world, ttlMs, options.ttl !== undefined)
    const leaseOptions = { ...parts, ttl: `${ownTtlMs}ms`, retryMs: 500, what: 'the worker', onError }
    const serving = onOwnLease(leaseOptions, signal, (lease, ended) => this.#serve(lease, ended))
    const scheduling =
      options.schedules === false ? undefined : schedule({ ...parts, ttlMs, score: options.score }, signal)
    this.joined = this.#joined.promise
    this.closed = Promise.all([serving, scheduling])
      .then(() => this.#shuffle.close())
      .then(() => machine.close())
      .catch((error: unknown) =>
        world.logger.log(
          'warn',
          'a compute worker could not clean up while closing; temporary files may remain',
          { error: String(error) },
        ),
      )
  }

  /** Takes no more tasks, finishes its own, hands its services over, and closes. The signal only ends the wait. */
  async drain(options: { readonly signal?: AbortSignal } = {}): Promise<void> {
    assertKnownOptions(options, ['signal'])
    await untilAborted(this.#drain(), options.signal)
  }

  /** Drains this object within the shutdown's grace period. `althing.drain()` calls this for you. */
  [drainWithin](budget: ShutdownBudget): Promise<void> {
    const ids = () => Array.from(this.#running.keys(), ({ id }) => nameOfSegment(id))
    return budget.wait(this.#drain(), () => [{ block: 'compute', name: this.#facts.name, ids: ids() }])
  }

  async #drain(): Promise<void> {
    this.#startDraining()
    while (this.#running.size > 0) await Promise.all(this.#running.values())
    await this[interrupt]()
  }

  /** Closes the worker. Its tasks finish first, so do not await it in a task. */
  close(): Promise<void> {
    const { world } = this.#parts
    return warningIfSlow(world, { worker: this.#facts.name }, this.#drain())
  }

  /** Stops without letting the tasks finish. `althing.close()` calls this for you. */
  async [interrupt](): Promise<void> {
    this.#startDraining()
    await settledWithin(this.#parts.world, this.#stopAll("the task's worker is closing"), 2 * graceMs)
    this.#closing.abort()
    await this.closed
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.drain()
  }

  #startDraining(): void {
    this.#isDraining = true
    this.#wake.abort()
    for (const attempt of this.#running.keys()) attempt.drain()
  }

  async #stopAll(why: string): Promise<void> {
    for (const attempt of this.#running.keys()) attempt.stop(why)
    await Promise.all(this.#running.values())
  }

  /** Works for as long as one lease lasts: publishes the worker's record, and follows the runs assigned to it. */
  async #serve(lease: KeptLease, ended: AbortSignal): Promise<void> {
    const { store, world } = this.#parts
    const { name, commands } = this.#facts
    const host = hostOf(await this.#shuffle.address())
    const worker = `${name.replace(/[^\w.-]+/g, '_').slice(0, 64)}-${randomId(world).slice(0, 8)}`
    const leaseOver = sharedAbortController()
    ended.addEventListener('abort', () => leaseOver.abort(), { once: true })
    await insist(world, ended, () => untilOlderProcessesLeave({ store, world }, keys.workers, ended)).catch(
      (error: unknown) => {
        if (!ended.aborted) throw error
      },
    )
    if (ended.aborted) return
    const onWaiting = (): void => this.#wake.abort()
    const refusals = new RefusalLog(world)
    const identity = { worker, host, commands, gone: leaseOver.signal }
    const parts = { ...this.#parts, ...identity, refusals, onWaiting, shuffle: this.#shuffle }
    const known = new Map<string, Attempt>()
    // If the store refuses a run's outcome, the run would stay forever. Rejoining under a new lease frees it.
    const onState = (state: RangeState): void => this.#onRuns(state, known, parts, () => leaseOver.abort())
    try {
      const range = prefixRange(runKey(worker, ''))
      await Promise.race([
        this.#report(worker, host, lease.id, leaseOver.signal),
        followRange({ store, world, range, signal: leaseOver.signal, onState }),
      ])
    } finally {
      leaseOver.abort()
      await this.#stopAll("the task's worker lost its lease")
    }
  }

  /** Starts an attempt for each new run key, and stops those whose key was deleted or marked by the scheduler. */
  #onRuns({ kvs }: RangeState, known: Map<string, Attempt>, parts: AttemptParts, giveUp: () => void): void {
    for (const [key, attempt] of known) {
      if (kvs.get(key)?.createRevision === attempt.fence.token) continue
      attempt.stop('it was taken from this worker')
      known.delete(key)
    }
    for (const kv of kvs.values()) {
      const attempt = known.getOrInsertComputed(kv.key, () => this.#start(new Attempt(parts, kv), giveUp))
      const stop = kv.version > 1 ? recordIn<RunRecord>(kv).stop : undefined
      if (stop !== undefined) attempt.stop(stop)
    }
  }

  #start(attempt: Attempt, giveUp: () => void): Attempt {
    if (this.#isDraining) attempt.drain()
    const forget = () => this.#running.delete(attempt)
    this.#running.set(attempt, attempt.run().catch(giveUp).finally(forget))
    return attempt
  }

  /** Publishes the worker's record whenever its measurements have changed noticeably. */
  async #report(worker: string, host: string, lease: LeaseId, signal: AbortSignal): Promise<void> {
    const { store, world, machine } = this.#parts
    signal.addEventListener('abort', () => this.#wake.abort(), { once: true })
    // Rates need at least a second between two measurements.
    const restMs = (): number => 1_000 + untilTickMs(world.clock, measureMs - 1_000)
    for (let sent = ''; !signal.aborted; await pause(forUpkeep(world), restMs(), this.#wake.signal, true)) {
      this.#wake = new AbortController()
      const waiting = [...this.#running.keys()].filter((each) => each.isWaiting).map(({ id }) => id)
      const record: WorkerRecord = {
        ...this.#facts,
        host,
        isDraining: this.#isDraining,
        waiting: waiting.length > 0 ? waiting : undefined,
        measured: machine.measure(),
      }
      if (summaryOf(record) === sent) continue
      sent = summaryOf(record)
      await insist(world, signal, () =>
        store.txn({ then: [putJson(keys.workers + worker, record, lease)] }, { signal }),
      )
      this.#joined.resolve()
    }
  }
}

function factsOf(
  { machine, program }: WorkerParts,
  options: ComputeWorkerOptions,
): Omit<WorkerRecord, 'isDraining' | 'measured'> {
  const { name = machine.name, zone, commands = [], score } = options
  const { functions, capacity } = machine
  if (!Array.isArray(commands))
    throw invalidArgument('commands', commands, "a list of programs, such as ['ffmpeg']")
  if (score !== undefined && typeof score !== 'function') throw invalidArgument('score', score, 'a function')
  if (options.schedules === false) warnOfNoEffect(options, ['score'], 'in a worker with schedules: false')
  if (functions.length + commands.length === 0)
    throw invalidArgument(
      'tasks',
      options.tasks,
      'a module that exports at least one function, unless commands are given',
    )
  return {
    name: checkedName('name', name),
    program,
    althing: version,
    readsColumns: true,
    zone: zone === undefined ? undefined : checkedName('zone', zone),
    labels: checkedLabels(options.labels),
    functions,
    commands: commands.map((command) => checkedName('commands', command)),
    capacity,
  }
}

/** A coarse summary of a record, which changes only if the record is worth writing again. */
function summaryOf(record: WorkerRecord): string {
  const { capacity, measured, isDraining } = record
  const twentieths = (amounts: Partial<typeof capacity>): number[] =>
    resourceNames.map((name) => Math.round(20 * Math.min(1, (amounts[name] ?? 0) / capacity[name])))
  const delay = Math.round(measured.loopDelayMs / 50)
  return JSON.stringify([
    isDraining,
    record.waiting,
    alarmsOf(record),
    twentieths(measured.use),
    twentieths(measured.available),
    delay,
    measured.tasks,
  ])
}
