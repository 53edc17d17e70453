import { ContextIdFactory } from '@nestjs/core'
import { refusal } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import { cronDefinition, statedSchedule } from '../../blocks/cron/cron-definition.ts'
import type { ScheduleOptions } from '../../blocks/cron/cron-types.ts'
import type { ProcessOptions, Queue } from '../../blocks/queues/queue.ts'
import type { WorkflowOptions } from '../../blocks/workflows/engine/workflow-options.ts'
import type { Althing } from '../../blocks/althing.ts'
import { metadata } from './metadata.ts'
import { queueToken, workflowOptionsToken } from './tokens.ts'

export type CronOptions = Omit<ScheduleOptions, 'run' | 'signal'>

type WorkerMethod = { readonly method: string | symbol } & (
  | { readonly queue: string; readonly options: ProcessOptions }
  | { readonly cron: CronOptions }
  | { readonly workflow: string }
)

/** The parts of NestJS's `InstanceWrapper` that we use. */
interface Wrapper {
  readonly token: unknown
  readonly instance: unknown
  isDependencyTreeStatic(): boolean
}

/** The parts of NestJS's `ModulesContainer` that we use. */
type Modules = ReadonlyMap<
  string,
  Readonly<Record<'providers' | 'controllers', ReadonlyMap<unknown, Wrapper>>>
>

/** The parts of NestJS's `ModuleRef` that we use. */
interface Injector {
  get(token: never, options: { strict: false }): unknown
  resolve(token: never, context: { id: number }, options: { strict: false }): Promise<unknown>
  registerRequestByContextId(request: unknown, context: { id: number }): void
}

const dutiesKey = 'althing/duties'

/** Makes the method a worker for a queue declared with `AlthingModule.forFeature`. */
export function Process(queue: string, options: ProcessOptions = {}): MethodDecorator {
  assertKnownOptions(options, ['concurrency', 'prefetch', 'timeout'])
  return (target, method) => addWorkerMethod(target, { method, queue, options })
}

/** Runs the method on a schedule, on one instance per occurrence. Throws `invalid-argument` for an invalid option. */
export function Cron(options: CronOptions): MethodDecorator {
  // This only checks the options.
  cronDefinition(statedSchedule({ ...options, run: () => {} }))
  return (target, method) => addWorkerMethod(target, { method, cron: options })
}

/**
 * Makes the method the function of a workflow declared with `AlthingModule.forFeature`. It gets the
 * workflow's context and input.
 */
export function WorkflowMethod(workflow: string): MethodDecorator {
  return (target, method) => addWorkerMethod(target, { method, workflow })
}

/** Records a decorator. A subclass that decorates a method again replaces the ones that it inherits for it. */
function addWorkerMethod(target: object, worker: WorkerMethod): void {
  const inherited = workerMethodsOf(Object.getPrototypeOf(target))
  const kept = workerMethodsOf(target).filter(
    (each) => each.method !== worker.method || !inherited.includes(each),
  )
  metadata().defineMetadata(dutiesKey, [...kept, worker], target)
}

function workerMethodsOf(instance: unknown): readonly WorkerMethod[] {
  if (typeof instance !== 'object' || instance === null) return []
  return (metadata().getMetadata(dutiesKey, instance) as readonly WorkerMethod[] | undefined) ?? []
}

export function wrappersOf(modules: Modules): Wrapper[] {
  return [...modules.values()].flatMap(({ providers, controllers }) => [
    ...providers.values(),
    ...controllers.values(),
  ])
}

/** Runs the decorated methods of an app. */
export class NestWorkers {
  readonly #althing: Althing
  readonly #modules: Modules
  readonly #injector: Injector
  readonly #running: { drain(): Promise<void>; close(): unknown }[] = []

  constructor(althing: Althing, modules: Modules, injector: Injector) {
    this.#althing = althing
    this.#modules = modules
    this.#injector = injector
  }

  async start(): Promise<void> {
    const wrappers = wrappersOf(this.#modules)
    // `useExisting` lists one instance twice.
    const distinct = new Map(wrappers.map((wrapper) => [wrapper.instance, wrapper]))
    try {
      for (const wrapper of distinct.values())
        for (const worker of workerMethodsOf(wrapper.instance)) await this.#start(wrapper, worker)
    } catch (error) {
      // An app that failed to start must take no jobs.
      await this.stop(0)
      throw error
    }
  }

  /** Drains the workers, and interrupts work that takes longer than `withinMs`. */
  async stop(withinMs: number): Promise<void> {
    const running = this.#running.splice(0)
    if (running.length === 0) return
    const draining = Promise.allSettled(running.map((each) => each.drain()))
    await settledWithin(this.#althing.world, draining, withinMs)
    await Promise.allSettled(running.map(async (each) => await each.close()))
  }

  async #start(wrapper: Wrapper, worker: WorkerMethod): Promise<void> {
    if ('workflow' in worker) return this.#startWorkflow(wrapper, worker.workflow, worker.method)
    const run = async (given: unknown): Promise<unknown> => {
      const instance = (await this.#instanceFor(wrapper, given)) as object
      return Reflect.apply(Reflect.get(instance, worker.method), instance, [given])
    }
    if ('queue' in worker) {
      const queue = this.#declared<Queue>(queueToken(worker.queue), 'Process', 'queue', worker.queue)
      this.#running.push(queue.process(run, worker.options))
      return
    }
    const schedule = await this.#althing.cron.schedule({ ...worker.cron, run })
    this.#running.push({ drain: () => schedule.stop(), close() {} })
  }

  #startWorkflow(wrapper: Wrapper, name: string, method: WorkerMethod['method']): void {
    const token = workflowOptionsToken(name)
    const options = this.#declared<WorkflowOptions>(token, 'WorkflowMethod', 'workflow', name)
    if (!wrapper.isDependencyTreeStatic())
      throw refusal(
        'invalid-argument',
        `@WorkflowMethod('${name}') is in a request-scoped provider, which a replay cannot recreate: move it to a singleton`,
      )
    const instance = wrapper.instance as object
    const handle = this.#althing.workflows.open(name, Reflect.get(instance, method).bind(instance), options)
    this.#running.push({ drain: () => handle.close(), close() {} })
  }

  /** A request-scoped provider is created for each job or run, which is its `REQUEST`. */
  #instanceFor(wrapper: Wrapper, request: unknown): unknown {
    if (wrapper.isDependencyTreeStatic()) return wrapper.instance
    const context = ContextIdFactory.create()
    this.#injector.registerRequestByContextId(request, context)
    return this.#injector.resolve(wrapper.token as never, context, { strict: false })
  }

  #declared<Value>(token: string, decorator: string, kind: string, name: string): Value {
    if ([...this.#modules.values()].some(({ providers }) => providers.has(token)))
      return this.#injector.get(token as never, { strict: false }) as Value
    throw refusal(
      'invalid-argument',
      `@${decorator}('${name}') needs its ${kind}: import AlthingModule.forFeature({ ${kind}s: { '${name}': {} } })`,
    )
  }
}
