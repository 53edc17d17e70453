import { detached } from '../../core/base/async-context.ts'
import { lateModule } from '../../core/base/late-module.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { type Listing, pagedListing } from '../../core/contracts/listing.ts'
import type { CallOptions, Operation } from '../../core/contracts/store.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import {
  deleteKey,
  isAsRead,
  isPresent,
  putJson,
  readKeys,
  recordIn,
} from '../../core/block/key-operations.ts'
import { keySegment, randomId, nameOfSegment } from '../../core/block/names.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import type { FileService } from '../files/file-service.ts'
import { type NamedCheckpoint, openCheckpoint } from './checkpoint.ts'
import { keys } from './compute-keys.ts'
import { type DeadTask, type DeadTaskOptions, listDeadTasks, resolveDeadTask } from './dead-tasks.ts'
import type { DataSet } from './map-reduce/data-set.ts'
import type { Key } from './map-reduce/job-definition.ts'
import type { MapReduceOptions } from './map-reduce/job-run.ts'
import type { ComputeStatus, PoolView, TaskReport, ViewOptions } from './pool-view.ts'
import {
  changedSettings,
  defaultSettings,
  type SchedulerOptions,
  type SchedulerSettings,
} from './scheduling/settings.ts'
import type { DeployOptions } from './service-options.ts'
import { TaskBoard } from './task-board.ts'
import { type Runnable, type TaskOptions, taskSpec } from './task-options.ts'
import type { OpenMachine } from './workers/machine.ts'
import type { ComputeWorker, ComputeWorkerOptions } from './workers/worker.ts'
import { callNames, callOptions } from '../../core/contracts/known-options.ts'
import { interrupt } from '../../core/block/interrupt.ts'
import { valueDialects } from '../../core/contracts/values.ts'
import { didYouMean } from '../../core/contracts/no-such-name.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { awaitResult, type ResultOptions } from '../../core/block/result-wait.ts'
import { assertResident } from '../../core/contracts/shifts.ts'

/** The guarantees that this block requires from the storage engine. */
export const computeRequirements: Requirements = {
  recipe: 'compute',
  needs: ['linearizable', 'lease-survives-failover', 'server-time', 'fencing', 'watch-resume'],
}

export interface ComputeOptions extends ServiceOptions {
  /** The application name that operators see in the console and the CLI. */
  readonly program?: string
  /** Creates the environment in which tasks run. The default cannot load modules or start programs. */
  readonly openMachine?: OpenMachine
  /** Returns the file service, for map-reduce jobs that read or write stored files. */
  readonly files?: () => FileService
}

/** Options for submitting a task. */
export interface SubmitOptions extends TaskOptions {
  /** An idempotency key. While a task or result with this id exists, nothing is added. Default: a generated id. */
  readonly id?: string
  /** Aborts the call. */
  readonly signal?: AbortSignal
}

/** A handle to a submitted task. */
export interface SubmittedTask<Result = unknown> {
  /** The id of the task. */
  readonly id: string
  /** False if a task with this id already existed. */
  readonly isNew: boolean
  /**
   * Waits for the task's result. Any process may have submitted the task.
   * @throws `failed` if the task failed, `aborted` if it was cancelled, or `not-found` if it is unknown or
   * its result has expired.
   */
  result(options?: ResultOptions): Promise<Result>
  /** Cancels the task, and the rest of its gang if it has one. Resolves to false if it had already ended. */
  cancel(options?: CallOptions): Promise<boolean>
}

type InputOf<Task> = Task extends (input: infer Input, ...rest: never[]) => unknown ? Input : never
type ResultOf<Task> = Task extends (...given: never[]) => infer Result ? Awaited<Result> : never

/** Versions of `run` and `submit` whose names, inputs and results are typed from a task module. */
export interface TasksOf<Module> {
  /** Submits a task and waits for its result. Aborting the signal cancels the task. */
  run<Name extends keyof Module & string>(
    name: Name,
    input: InputOf<Module[Name]>,
    options?: SubmitOptions,
  ): Promise<ResultOf<Module[Name]>>
  /** Submits a task, which runs even if this process exits. */
  submit<Name extends keyof Module & string>(
    name: Name,
    input: InputOf<Module[Name]>,
    options?: SubmitOptions,
  ): Promise<SubmittedTask<ResultOf<Module[Name]>>>
}

/** The largest gang. A gang ends in one transaction, with five writes for each member. */
const maxGang = 24

/** Runs tasks, long-lived services and map-reduce jobs on a pool of workers. */
export class ComputeService extends Service {
  readonly #program: string
  readonly #openMachine: OpenMachine
  readonly #board: TaskBoard
  readonly #files: () => FileService

  constructor(options: ComputeOptions) {
    super('compute', computeRequirements, options)
    const { store, world, program = '', openMachine } = options
    this.#program = program
    this.#files = options.files ?? noFiles
    this.#board = new TaskBoard(store, world)
    this.#openMachine =
      openMachine ??
      (async (given) =>
        (await lateModule(() => import('./workers/world-machine.ts'))).worldMachine(world, given))
  }

  /**
   * Makes this process a worker. Resolves once it has joined the pool.
   * @throws `invalid-argument` if an option is invalid or the task module cannot be loaded.
   *
   * @example
   * ```ts
   * const worker = await althing.compute.work({ tasks: './tasks.mjs', cpu: 4, memory: '8GiB' })
   * await worker.drain()
   * ```
   */
  async work(options: ComputeWorkerOptions): Promise<ComputeWorker> {
    assertResident(this.world, 'a compute worker')
    const { ComputeWorker } = await lateModule(() => import('./workers/worker.ts'))
    const machine = await this.whileOpen(options.signal, (signal) =>
      this.#openMachine({ ...options, signal }),
    )
    let worker: ComputeWorker | undefined
    try {
      this.assertOpen()
      const { store, world, keeper } = this
      const parts = { store, world, keeper, machine, program: this.#program, files: this.#files }
      const created = detached(() => new ComputeWorker(parts, options))
      worker = created
      this.held.set(created, () => created[interrupt]())
      void created.closed.then(() => this.held.delete(created))
      await this.whileOpen(options.signal, (signal) => untilAborted(created.joined, signal))
      return created
    } catch (error) {
      await (worker?.[interrupt]() ?? machine.close())
      throw error
    }
  }

  /** Returns a view that type-checks task names, inputs and results: `compute.of<typeof import('./tasks.ts')>()`. */
  of<Module>(): TasksOf<Module> {
    return this
  }

  /**
   * Submits a task and returns a handle to it. The task runs even if this process exits.
   * @throws `invalid-argument` for an invalid option, or `overloaded` if the pool holds too many tasks.
   *
   * @example
   * ```ts
   * const task = await althing.compute.submit<string>('resize', { photo: 7 }, { id: 'resize-7' })
   * console.log(await task.result())
   * ```
   */
  async submit<Result = unknown>(
    what: Runnable,
    input?: unknown,
    options: SubmitOptions = {},
  ): Promise<SubmittedTask<Result>> {
    return await this.#submit(what, input, options, false)
  }

  /**
   * Submits a task and waits for its result. Aborting the signal cancels the task.
   * @throws `failed` if every attempt fails, or `aborted` if the task is cancelled.
   *
   * @example
   * ```ts
   * const pages = await althing.compute.run<number>('render', { report: 42 }, { cpu: 2, timeout: '5m' })
   * ```
   */
  async run<Result = unknown>(what: Runnable, input?: unknown, options: SubmitOptions = {}): Promise<Result> {
    const { signal } = options
    // The submit ignores the signal: after an aborted write, the task could run with nobody to cancel it.
    const task = await this.whileOpen(signal, () =>
      this.#submit<Result>(what, input, { ...options, signal: undefined }, true),
    )
    try {
      return await task.result({ signal })
    } catch (error) {
      if (signal?.aborted === true) await task.cancel()
      throw error
    }
  }

  /** Submits one task per input, as a gang: all start together or none does. A failure restarts all unfinished ones. */
  async gang<Result = unknown>(
    what: Runnable,
    inputs: readonly unknown[],
    options: SubmitOptions = {},
  ): Promise<readonly SubmittedTask<Result>[]> {
    this.assertOpen()
    if (!Array.isArray(inputs) || inputs.length === 0 || inputs.length > maxGang)
      throw invalidArgument('inputs', inputs, `a list of 1 to ${maxGang} inputs`)
    const { id = randomId(this.world) } = options
    const keepsFailure = options.keepFor === undefined || undefined
    const gang = { id: keySegment('id', id), size: inputs.length }
    const spec = taskSpec(what, { ...options, preemptible: false, speculate: false })
    const inputsById = new Map(inputs.map((input, i) => [keySegment('id', `${id}.${i}`), input]))
    const isNew = await this.#board.add({ ...spec, gang, keepsFailure }, inputsById, options)
    return inputs.map((_, i) => this.#handle(`${id}.${i}`, isNew))
  }

  /**
   * Waits for the task's result. Any process may have submitted the task.
   * @throws `failed` if the task failed, `aborted` if it was cancelled, or `not-found` if it is unknown or
   * its result has expired.
   */
  async result<Result = unknown>(id: string, options: ResultOptions = {}): Promise<Result> {
    return (await awaitResult(this.world, options, (signal) =>
      this.whileOpen(signal, (either) => this.#board.result(keySegment('id', id), either)),
    )) as Result
  }

  /** Cancels the task, and the rest of its gang if it has one. Resolves to false if it had already ended. */
  async cancel(id: string, options?: CallOptions): Promise<boolean> {
    this.assertOpen()
    return await this.#board.cancel(keySegment('id', id), callOptions(options))
  }

  /** Lists the tasks of `submit` and `gang` that have failed for good, by id. Those with `keepFor` are not kept. */
  deadLetters(options: DeadTaskOptions = {}): Listing<DeadTask, DeadTask[]> {
    const read = async (given: DeadTaskOptions): Promise<DeadTask[]> => {
      this.assertOpen()
      return await listDeadTasks(this.store, callOptions(given, ['after', 'limit', ...callNames]))
    }
    const next = (last?: DeadTask) => last && read({ ...options, after: last.id })
    return pagedListing(
      () => read(options),
      (page) => page,
      (page) => next(page.at(-1)),
    )
  }

  /**
   * Runs a failed task again from the start, with its id, input and options, and with the failed members of its gang.
   * @throws `not-found` if it has no dead letter.
   */
  async replayDeadLetter(id: string, options?: CallOptions): Promise<void> {
    this.assertOpen()
    await resolveDeadTask({ store: this.store, world: this.world }, id, 'replay', callOptions(options))
  }

  /**
   * Deletes the dead letter of a task, and those of its gang.
   * @throws `not-found` if it has none.
   */
  async dropDeadLetter(id: string, options?: CallOptions): Promise<void> {
    this.assertOpen()
    await resolveDeadTask({ store: this.store, world: this.world }, id, 'drop', callOptions(options))
  }

  /** Keeps instances of a function or program running until `undeploy`. Deploying a change replaces them one at a time. */
  async deploy(name: string, what: Runnable, options: DeployOptions = {}): Promise<void> {
    this.assertOpen()
    const { serviceRecord } = await lateModule(() => import('./service-options.ts'))
    const key = keys.services + keySegment('name', name)
    const record = serviceRecord(what, options, valueDialects.internal)
    await this.store.txn({ then: [putJson(key, record)] }, { signal: options.signal })
  }

  /** Stops all instances of a deployed service, and removes it. */
  async undeploy(name: string, options?: CallOptions): Promise<void> {
    const deletes = (id: string) => [deleteKey(keys.services + id), deleteKey(keys.metrics + id)]
    await this.#changeService(name, deletes, options)
  }

  /**
   * Reports the total demand on a service that autoscales with `scale: { by: 'metric' }`.
   * @throws `not-found` if the service is not deployed.
   */
  async reportMetric(name: string, value: number, options?: CallOptions): Promise<void> {
    if (!(Number.isFinite(value) && value >= 0)) throw invalidArgument('value', value, 'a number, 0 or more')
    await this.#changeService(name, (id) => [putJson(keys.metrics + id, value)], options)
  }

  /**
   * Runs a map-reduce job that the workers' module exports. The result stays on the workers until you close it.
   *
   * @example
   * ```ts
   * const counts = await althing.compute.mapReduce('wordCount', { input: { files: './books' } })
   * for await (const [word, count] of counts) console.log(word, count)
   * await counts.close()
   * ```
   */
  async mapReduce<K extends Key = string, Value = unknown>(
    name: string,
    options: MapReduceOptions,
  ): Promise<DataSet<K, Value>> {
    const { DataSet } = await lateModule(() => import('./map-reduce/data-set.ts'))
    const { store, world, keeper, held } = this
    const own = { board: this.#board, openMachine: this.#openMachine, files: this.#files }
    return await this.whileOpen(options?.signal, (signal) =>
      DataSet.compute<K, Value>({ store, world, keeper, held, ...own }, name, { ...options, signal }),
    )
  }

  /** Opens a named checkpoint for long-running work outside a task. Only its latest opener can save. */
  async checkpoint<State = unknown>(name: string, options?: CallOptions): Promise<NamedCheckpoint<State>> {
    this.assertOpen()
    return await openCheckpoint(this.store, name, callOptions(options), valueDialects.lossless)
  }

  /** Changes how the whole pool is scheduled. */
  async configure(changes: SchedulerOptions, options?: CallOptions): Promise<SchedulerSettings> {
    options = callOptions(options)
    for (;;) {
      this.assertOpen()
      const [kv] = await readKeys(this.store, [keys.settings], options)
      const settings = changedSettings(kv === undefined ? defaultSettings : recordIn(kv), changes)
      const request = { compare: [isAsRead(keys.settings, kv)], then: [putJson(keys.settings, settings)] }
      if ((await this.store.txn(request, options)).succeeded) return settings
    }
  }

  /** Lists workers, tenants, services, jobs, and the oldest running and waiting tasks (`limit` each, default 100). */
  async status(options: ViewOptions & { readonly limit?: number } = {}): Promise<ComputeStatus> {
    options = callOptions(options, ['limit', 'quick', ...callNames])
    return (await this.#view(options)).status(options.limit ?? 100)
  }

  /** Explains the state of a task. For a waiting task, reports why each worker cannot run it. */
  async why(id: string, options: ViewOptions = {}): Promise<TaskReport> {
    options = callOptions(options, ['quick', ...callNames])
    return await (await this.#view(options, id)).why(id)
  }

  /** Reports where a task would start, or why it would wait, without submitting it. */
  async dryRun(what: Runnable, options: SubmitOptions = {}): Promise<TaskReport> {
    const spec = taskSpec(what, options)
    return await (await this.#view({ signal: options.signal })).dryRun(spec)
  }

  async #submit<Result>(what: Runnable, input: unknown, options: SubmitOptions, isAwaited: boolean) {
    this.assertOpen()
    const { id = randomId(this.world), keepFor } = options
    // A failure leaves a dead letter only if no caller waits to see it. The stored flag is `true` or absent.
    const keepsFailure = (!isAwaited && keepFor === undefined) || undefined
    const spec = { ...taskSpec(what, options), keepsFailure }
    const isNew = await this.#board.add(spec, new Map([[keySegment('id', id), input]]), options)
    return this.#handle<Result>(id, isNew)
  }

  async #view({ signal, timeoutMs, quick }: ViewOptions, id?: string): Promise<PoolView> {
    this.assertOpen()
    const { PoolView } = await lateModule(() => import('./pool-view.ts'))
    return await PoolView.read(this.store, this.world, { signal, timeoutMs, quick }, id)
  }

  async #changeService(
    name: string,
    writes: (id: string) => Operation[],
    options?: CallOptions,
  ): Promise<void> {
    options = callOptions(options)
    this.assertOpen()
    const id = keySegment('name', name)
    const request = { compare: [isPresent(keys.services + id)], then: writes(id) }
    if ((await this.store.txn(request, options)).succeeded) return
    const services = { ...prefixRange(keys.services), keysOnly: true, limit: 1_000, skipCount: true }
    const { kvs } = await this.store.range(services, options)
    const names = kvs.map(({ key }) => nameOfSegment(key.slice(keys.services.length)))
    throw refusal('not-found', `there is no service ${name}${didYouMean(name, names)}`)
  }

  #handle<Result>(id: string, isNew: boolean): SubmittedTask<Result> {
    return {
      id,
      isNew,
      result: (options) => this.result<Result>(id, options),
      cancel: (options) => this.cancel(id, options),
    }
  }
}

function noFiles(): never {
  throw refusal(
    'missing-guarantee',
    'stored files need a ComputeService with the option `files` (the file storage that map-reduce reads them from)',
  )
}
