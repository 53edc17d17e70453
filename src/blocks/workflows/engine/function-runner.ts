// Calls a workflow's function once, from its start, and lets it advance as far as it can in each task. The call may
// last through several tasks of one worker. A dry run only replays the history: it starts, stores and logs nothing.
import type { StandardSchema } from '../../../core/schemas/standard-schema.ts'
import { jsonText } from '../model/json-text.ts'
import { nextOrderIn, type RunRecord, type StepRecord, versionOf } from '../model/run-record.ts'
import { rawInput, type StoredInput, storedInput } from '../model/stored-input.ts'
import { payloadBytesMax, valueIn } from '../model/values.ts'
import { unstoredRun } from '../storage/run-store.ts'
import { type Components, createComponents } from './components.ts'
import type { WorkflowDefinition } from './definition.ts'
import { RefusedInput } from './function-errors.ts'
import { Journal } from './journal.ts'
import { awaitWorkflowFunction } from './probed-wait.ts'
import { RunContext } from './run-context.ts'
import { bodyOf } from './versions.ts'

export class FunctionRunner {
  readonly components: Components
  /** What the function has returned, as JSON text. */
  result: string | undefined
  hasThrown = false
  readonly #context: RunContext
  #hasBegun = false
  #hasSettled = false

  constructor(journal: Journal, definition: WorkflowDefinition, isDry = false) {
    adoptVersion(journal, definition, isDry)
    journal.lifecycle.replay(definition.options.keepFor)
    this.components = createComponents(journal, definition, isDry, {
      courseOf: (record) => this.courseOf(record),
      outcomesBeforeEnd: (steps) => this.#outcomesBeforeEnd(steps),
    })
    this.#context = new RunContext(this.components)
  }

  /** The input that the function has passed to `continueAsNew`, as JSON text. */
  get nextInput(): string | undefined {
    return this.#context.nextInput
  }

  get hasEnded(): boolean {
    return this.#hasSettled || this.nextInput !== undefined
  }

  /** Resolves once the function has ended or has to wait. */
  async advance(): Promise<void> {
    const { journal, scheduler, task, turns, signals, state } = this.components
    task.enforceDeadline()
    if (this.#hasBegun) signals.refresh()
    else {
      this.#hasBegun = true
      const schema = this.#schema
      const checkedInput = schema && journal.record.input.isRaw && (await this.#checkRawInput(schema))
      await turns.next()
      turns.enter()
      void this.#call(checkedInput)
    }
    await scheduler.runUntil(() => this.hasEnded, this.components)
    if (state.conclude()) await scheduler.runUntil(() => this.hasEnded, this.components)
    // Node.js reports the rejections of the last turn only after the function has returned.
    if (this.hasEnded) this.components.errors.handleUnawaited()
    if (this.hasEnded && !this.hasThrown) this.components.errors.markIgnoredRefusals()
    state.publish()
  }

  /** For a runner that was created as dry. Resolves with the problem that would park the run, if there is one. */
  async dryRun(signal: AbortSignal): Promise<string | undefined> {
    const { journal, scheduler, replay, facts } = this.components
    const endTask = scheduler.beginTask(signal)
    await this.advance().finally(endTask)
    const step = this.stepWithoutCompensation
    const problem = facts.problem ?? journal.record.status.bug?.text ?? replay.mismatch
    return problem ?? (step && `the rollback needs the compensate function of step "${step}"`)
  }

  /** The name of a step that the rollback has yet to undo, and for which the code has no compensation. */
  get stepWithoutCompensation(): string | undefined {
    const { definition, compensations } = this.components
    return definition.isUserFunction ? compensations.firstUndeclared()?.name : undefined
  }

  /** A dry runner of the same function, for another history of this run. It changes the record that it is given. */
  dryRunnerFor(record: RunRecord): FunctionRunner {
    const { journal, definition } = this.components
    return new FunctionRunner(new Journal(journal.parts, unstoredRun(journal.path, record)), definition, true)
  }

  /** What the function does with this history: the calls that it makes, and how it ends. */
  async courseOf(record: RunRecord): Promise<string> {
    const trial = this.dryRunnerFor(record)
    await trial.dryRun(this.components.journal.job.signal)
    const calls = trial.components.replay.reachedNames
    const { error, bug } = record.status
    return JSON.stringify([calls, trial.result, trial.nextInput, error, record.output.state, bug?.text])
  }

  async #outcomesBeforeEnd(steps: readonly StepRecord[]): Promise<number> {
    const { record, job } = this.components.journal
    const firstOrder = nextOrderIn(record)
    const orders = new Map(steps.map((step, i) => [step, firstOrder + i]))
    const history = record.steps.map((step) => ({ ...step, order: orders.get(step) ?? step.order }))
    const trial = this.dryRunnerFor(structuredClone({ ...record, steps: history }))
    trial.components.pass.isLookingAhead = true
    await trial.dryRun(job.signal)
    const { closedAt = Infinity } = trial.components.handlers
    return Math.max(0, Math.min(steps.length, closedAt - 1 - firstOrder))
  }

  async #call(checkedInput: StoredInput | undefined): Promise<void> {
    const { journal, definition, scheduler, errors, handlers, cleanups } = this.components
    try {
      const body = bodyOf(definition, versionOf(journal.record))
      const returned = await awaitWorkflowFunction(body(this.#context, this.#input(checkedInput)))
      const result = jsonText('result', returned, payloadBytesMax, journal.dialect)
      errors.handleUnawaited()
      const handling = handlers.close()
      if (handling !== undefined) await handling
      const cleaning = cleanups.run()
      if (cleaning !== undefined) await cleaning
      this.result = result
    } catch (error) {
      this.hasThrown = true
      errors.handle(error)
    }
    this.#hasSettled = true
    scheduler.notify()
    await this.#abandonLosers()
  }

  /** The definition's schema is that of its newest version. */
  get #schema(): StandardSchema | undefined {
    const { definition, journal } = this.components
    return versionOf(journal.record) === (definition.version ?? 1) ? definition.schema : undefined
  }

  /** The run's starter had no schema. After this check, the run is like one whose starter had this one. */
  async #checkRawInput(schema: StandardSchema): Promise<StoredInput> {
    const { record, lifecycle } = this.components.journal
    const { marks, ...checked } = await rawInput(schema, record.input.text)
    if (marks !== undefined) lifecycle.note({ input: marks })
    return checked
  }

  #input(checked: StoredInput | undefined): unknown {
    const { record, lifecycle } = this.components.journal
    const schema = this.#schema
    if (schema === undefined || (!checked && record.input.isUnchecked === true))
      return valueIn(record.input.text)
    const { value, refusal } = checked ?? storedInput(schema, record.input.text)
    if (record.quirks?.toleratesRefusedInput === true) {
      // Its starter has not noted whether the schema converts values, and the run may continue as new.
      if (refusal !== undefined) lifecycle.note({ input: { isUnchecked: true } })
      return valueIn(record.input.text)
    }
    if (refusal === undefined) return value
    throw new RefusedInput(`the schema refuses the stored input: ${refusal}. Let the schema accept it again`)
  }

  /** Only a rollback must wait for steps that have lost a race. The save finds out whether one was requested. */
  async #abandonLosers(): Promise<void> {
    const { attempts, scheduler, task } = this.components
    const losers = [...attempts].filter(([, step]) => step?.isLost === true)
    if (losers.length === 0 || !task.mayContinue()) return
    await scheduler.save()
    if (task.mayContinue()) for (const [attempt] of losers) attempt.abandon('the workflow has completed')
  }
}

/** A run that no worker has begun gets the newest version, unless its starter had the code of a certain one. */
function adoptVersion(journal: Journal, { version, earlier }: WorkflowDefinition, isDry: boolean): void {
  const { record, isUntouched } = journal
  if (version === undefined || !isUntouched || record.code.version !== undefined) return
  // A starter that had the function, but no version, has passed the input of version 1.
  const hadNoCode = record.input.isRaw ?? record.code.isUndecided ?? record.origin.isScheduled
  // A process with the code of version 1 may have run the first step and crashed.
  const mayHaveBegun = !isDry && journal.job.attempt > 1 && record.input.isRaw !== true
  journal.lifecycle.adoptVersion((!hadNoCode || mayHaveBegun) && earlier?.has(1) === true ? 1 : version)
}
