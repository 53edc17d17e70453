import { isAbsent } from '../../../core/block/key-operations.ts'
import type { Requirements } from '../../../core/block/guarantees.ts'
import { Service } from '../../../core/block/service.ts'
import { assertKnownOptions, callNames, callOptions } from '../../../core/contracts/known-options.ts'
import { checkLoss } from '../../../core/contracts/check-loss.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { type Listing, pagedListing } from '../../../core/contracts/listing.ts'
import type { CallOptions, Compare } from '../../../core/contracts/store.ts'
import { untilAborted } from '../../../core/contracts/waiting.ts'
import { checkedSchema, checkedSchemas } from '../../../core/messages/types/checked-data.ts'
import type {
  NamedSchemas,
  SchemaInput,
  SchemaOutput,
  StandardSchema,
} from '../../../core/schemas/standard-schema.ts'
import { inputText } from '../model/json-text.ts'
import { placeOf, queueOf } from '../model/run-record.ts'
import { resolveToken, type TokenOutcome } from '../engine/tokens.ts'
import { maxValueBytes } from '../model/values.ts'
import type { WorkflowDefinition } from '../engine/definition.ts'
import type { KeyedJobs } from '../storage/keyed-jobs.ts'
import type {
  ContextWith,
  TypedWorkflow,
  TypedWorkflowContext,
  WorkflowSchemas,
  WorkflowWith,
} from './typed-signals.ts'
import { formerNames } from '../engine/replay.ts'
import { RenamedWorkflow } from './former-names.ts'
import type { StoredSteps } from './stored-steps.ts'
import { Workflow } from './workflow.ts'
import type { WorkflowContext } from '../engine/workflow-context.ts'
import { WorkflowEngine, type WorkflowServiceOptions } from './workflow-engine.ts'
import { workflowDefaults, workflowOptionNames, type WorkflowOptions } from '../engine/workflow-options.ts'
import {
  searchWorkflows,
  type Unfinished,
  type WorkflowPage,
  type WorkflowQuery,
  statusesOf,
} from './workflow-search.ts'
import type { WorkflowStatus } from '../model/workflow-status.ts'
import { lockKeyOf } from '../storage/run-locks.ts'
import { checkedVersions } from '../engine/versions.ts'

/** @internal How commit protocols, choreographies and operations reach the engine of a service. */
export const engine: unique symbol = Symbol('engine')

/** Defines, finds and drains durable workflows. */
export abstract class WorkflowService extends Service {
  /** @internal */
  readonly [engine]: WorkflowEngine

  constructor(requirements: Requirements, options: WorkflowServiceOptions, jobs?: KeyedJobs) {
    // Traces and metrics name this block after the service that extends it.
    super('transactions', requirements, options, [WorkflowService, Workflow])
    this[engine] = new WorkflowEngine(options, jobs, {
      held: this.held,
      assertOpen: () => this.assertOpen(),
      whileOpen: (signal, work) => this.whileOpen(signal, work),
    })
  }

  /** Defines a durable workflow whose input is validated by `schema`, and takes its types from there and from `signals`. */
  open<Schema extends StandardSchema, Result = unknown, Signals extends NamedSchemas | undefined = undefined>(
    name: string,
    body:
      | ((
          workflow: StoredSteps & ContextWith<Signals, NoInfer<SchemaOutput<Schema>>>,
          input: SchemaOutput<Schema>,
        ) => Promise<Result>)
      | undefined,
    options: WorkflowOptions & { readonly schema: Schema; readonly signals?: Signals },
  ): WorkflowWith<SchemaInput<Schema>, Result, Signals>
  /** Defines a durable workflow whose signals are validated by `signals`, and take their types from there. */
  open<Signals extends NamedSchemas, Input = unknown, Result = unknown>(
    name: string,
    body:
      | ((workflow: StoredSteps & ContextWith<Signals, NoInfer<Input>>, input: Input) => Promise<Result>)
      | undefined,
    options: WorkflowOptions & { readonly signals: Signals },
  ): WorkflowWith<Input, Result, Signals>
  /**
   * Defines a durable workflow, and starts a worker for it in this process. If a step fails for good
   * and `body` does not catch the error, the steps are compensated. So they are if `body` throws `reject(reason)`;
   * its other errors park the run. `body` must be deterministic: see
   * `WorkflowContext`. Omit it to get a handle without a worker.
   * To type signals, pass a map from their names to their payloads as a third type argument.
   * @throws `invalid-argument` if the name or an option is invalid.
   *
   * @example
   * ```ts
   * const signups = althing.workflows.open('signup', async (workflow, email: string) => {
   *   await workflow.step('create', () => althing.store.put(`users/${email}`, {}), {
   *     compensate: () => althing.store.delete(`users/${email}`),
   *   })
   *   await workflow.step('welcome', () => console.log(`welcome, ${email}`))
   *   return email
   * })
   * await signups.run('ada@example.com', { id: 'signup-ada' })
   * ```
   */
  open<Input = unknown, Result = unknown>(
    name: string,
    body?: (workflow: StoredSteps & WorkflowContext<NoInfer<Input>>, input: Input) => Promise<Result>,
    options?: WorkflowOptions & WorkflowSchemas<Input>,
  ): Workflow<Input, Result>
  /** Defines a durable workflow with typed signals. `Signals` maps each signal's name to its payload. */
  open<Input, Result, Signals>(
    name: string,
    body?: (
      workflow: StoredSteps & TypedWorkflowContext<Signals, NoInfer<Input>>,
      input: Input,
    ) => Promise<Result>,
    options?: WorkflowOptions & WorkflowSchemas<Input>,
  ): TypedWorkflow<Input, Result, Signals>
  open<Input, Result>(
    name: string,
    body?: (workflow: never, input: Input) => Promise<Result>,
    options: WorkflowOptions & WorkflowSchemas = {},
  ): Workflow<Input, Result> {
    assertKnownOptions(options, [
      ...workflowOptionNames,
      'schema',
      'signals',
      'formerly',
      'version',
      'earlier',
    ])
    const formerly = formerNames(options.formerly)
    if (formerly.includes(name))
      throw invalidArgument('formerly', name, "another name than the workflow's own")
    const { keepFor: keepMs } = workflowDefaults(options)
    const { version } = checkedVersions(options)
    const schema = options.schema === undefined ? undefined : checkedSchema('schema', options.schema)
    const signals = options.signals === undefined ? undefined : checkedSchemas('signals', options.signals)
    const argumentsFor = (each: string): ConstructorParameters<typeof Workflow> => {
      const place = { name: each, family: [name, ...formerly] }
      const stops =
        body === undefined
          ? []
          : [this[engine].drive(place, body as WorkflowDefinition['body'], options, true)]
      const form = {
        kind: 'saga',
        output: options.output,
        queue: queueOf(each),
        keepMs,
        version,
        isDefinition: body !== undefined,
        schema,
        signals,
      } as const
      return [this[engine].parts, each, form, stops]
    }
    const current = argumentsFor(name)
    const former = formerly.map((each) => new Workflow<Input, Result>(...argumentsFor(each)))
    return former.length === 0 ? new Workflow(...current) : new RenamedWorkflow(current, former)
  }

  /**
   * Answers a token from `workflow.createToken` with JSON of up to 64 KiB. Only one answer is accepted. The
   * process needs neither the workflow's definition nor its id.
   *
   * @example
   * ```ts
   * declare const token: string
   * const outcome = await althing.workflows.resolveToken(token, true)
   * if (outcome === 'too-late') console.log('this request has expired')
   * ```
   */
  async resolveToken(token: string, value?: unknown, options?: CallOptions): Promise<TokenOutcome> {
    this.assertOpen()
    options = callOptions(options, ['signal', 'timeoutMs'])
    if (typeof token !== 'string') throw invalidArgument('token', typeof token, 'a string')
    const text = inputText('value', checkLoss('value', value), maxValueBytes)
    return await resolveToken(this[engine].parts, token, text, options)
  }

  /** Returns the workflow that holds this semantic lock (see `workflow.lock`), if any. */
  async lockedBy(
    lock: string,
    options?: CallOptions,
  ): Promise<{ readonly name: string; readonly id: string; readonly token: number } | undefined> {
    this.assertOpen()
    options = callOptions(options)
    const held = await this[engine].parts.heldLock(lockKeyOf(lock, 'lock'), options)
    return held && { ...placeOf(held.holder), token: held.token }
  }

  /** A condition for `raw.txn`: reads or writes only while no workflow holds this lock. */
  isUnlocked(lock: string): Compare {
    return isAbsent(lockKeyOf(lock, 'lock'))
  }

  /**
   * Counts unfinished workflows and transactions, and lists up to `limit` (default 100), parked and failing ones
   * first, then the oldest. This reads them all. With `quick`, a store with over 1,000 reads only counts and
   * one page, chosen by name and id instead of age.
   */
  async unfinished(
    given: CallOptions & { readonly limit?: number; readonly quick?: boolean } = {},
  ): Promise<Unfinished> {
    const { limit = 100, quick = false, ...options } = callOptions(given, ['limit', 'quick', ...callNames])
    this.assertOpen()
    const { counts, runs } = await this[engine].parts.search.unfinished(limit, quick, options)
    return { counts, runs: statusesOf(runs) }
  }

  /** Finds workflows and transactions, also ended ones, by name, state and age. One page reads at most 20,000 records. */
  search(query: WorkflowQuery = {}): Listing<WorkflowStatus, WorkflowPage> {
    const read = async (page: WorkflowQuery): Promise<WorkflowPage> => {
      this.assertOpen()
      return await searchWorkflows(this[engine].parts, page)
    }
    return pagedListing(
      () => read(query),
      (page) => page.runs,
      ({ cursor }) => (cursor === undefined ? undefined : read({ ...query, cursor })),
    )
  }

  /**
   * Stops taking workflows, waits for their running steps, and leaves the rest to other workers. A workflow whose
   * result this process awaits continues until it ends or has to wait.
   */
  async drain(options: Pick<CallOptions, 'signal'> = {}): Promise<void> {
    assertKnownOptions(options, ['signal'])
    await untilAborted(this[engine].driver.drain(), options.signal)
  }
}
