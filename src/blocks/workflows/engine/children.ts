// Starts, awaits and cancels the child workflows of a run. The commit that ends a child also puts a message into its
// parent's inbox, under the id `child.mail`. If another run already has the child's id, the step joins that run: it
// polls until that has ended, and takes its outcome.
import { Slots } from '../../../core/admission/slots.ts'
import { staleToken } from '../../../core/block/fencing.ts'
import { isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { digestOf } from '../../../core/block/digest.ts'
import { housekeepingTimers } from '../../../core/block/skipped-time.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import { checkedData } from '../../../core/messages/types/checked-data.ts'
import type { Call } from './calls.ts'
import type { Components } from './components.ts'
import type { ChildOptions } from './workflow-context.ts'
import {
  type Child,
  derivedIdentity,
  hasEnded,
  pathOf,
  placeOf,
  type RunRecord,
  stepKeyOf,
  type StepRecord,
  updated,
} from '../model/run-record.ts'
import { newRecord, startOf, type WorkflowForm } from '../commits/run-start.ts'
import { cancelChild } from '../repair/operator-actions.ts'
import { storedError } from '../../../core/retries/stored-error.ts'
import { replaceRun } from '../repair/rerun.ts'
import { choicesWithin, resumedChild, startsAfresh } from '../repair/resume.ts'
import { isBelow, lineageOf, originOf } from './step-tags.ts'
import { shareKeyOf } from './key-shares.ts'
import type { RunCommit } from '../storage/run-store.ts'
import { endText, joined } from '../commits/ending.ts'

type Deps = Pick<Components, 'journal' | 'definition' | 'scheduler' | 'signals' | 'failures'>

interface ChildStart extends Pick<ChildOptions<never>, 'id' | 'key' | 'tags' | 'timeout'> {
  readonly name: string
  readonly form: WorkflowForm
  readonly input: unknown
}

/** An open run has the child's id: one to join, or the earlier child that this one replaces. The step polls it. */
interface IdInUse {
  readonly checkInMs: number
}

const idCheckMs = 30_000
const shortChildMs = 50
/** A run tells only its own parent of its end. So a step that joins it polls, at a share of the time waited so far. */
const joinChecks = { minMs: 250, maxMs: 300_000, share: 0.1 }

/** A fan-out starts or cancels this many children at a time, so that other runs' commits never wait behind more. */
const maxConcurrentCalls = 128

export class Children {
  readonly #deps: Deps
  readonly #starting = new WeakMap<StepRecord, Promise<IdInUse | void>>()
  /** For each step that polls an id: a function that makes it poll now, and the path of that id. */
  readonly #checks = new Map<() => void, string | undefined>()
  #slots: Slots | undefined
  /** The number of children that are being started. */
  #startingCount = 0

  constructor(deps: Deps) {
    this.#deps = deps
  }

  async run(call: Call, start: ChildStart): Promise<void> {
    const { journal, scheduler, signals, failures } = this.#deps
    const { lifecycle } = journal
    const { step } = call
    while (step.state === 'open' && (step.child?.state ?? 'new') === 'new') {
      this.#starting.set(step, scheduler.track(this.#start(step, start)))
      this.#startingCount += 1
      const inUse = await this.#starting.get(step)?.finally(() => (this.#startingCount -= 1))
      if (inUse === undefined || step.state !== 'open') break
      await this.#untilCheck(call, inUse)
    }
    // A short child that runs here reports its end within this task, which saves the parent a second one.
    const firstTask = step.child && journal.parts.firstTask?.(step.child.path)
    if (firstTask !== undefined && step.state === 'open')
      await scheduler.track(
        settledWithin({ timers: housekeepingTimers(journal.world) }, firstTask, shortChildMs),
      )
    if (step.state !== 'open') return call.finish()
    if (step.child === undefined || step.child.state === 'new') return await scheduler.halt()
    const { name, id } = placeOf(step.child.path)
    call.stop = signals.wait(step.child.mail, ({ value = '', error, cause }) => {
      lifecycle.moveChild(step, { state: 'ended' })
      if (error === undefined) lifecycle.complete(step, value)
      else lifecycle.failChild(step, { ...failures.describe(`${name} ${id} ${error}`), cause })
      call.finish()
      for (const [check, path] of this.#checks) if (path === step.child?.path) check()
    })
  }

  #untilCheck(call: Call, { checkInMs }: IdInUse): Promise<void> {
    const { journal, scheduler } = this.#deps
    return new Promise((resolve) => {
      const check = (): void => {
        call.stop?.()
        resolve()
      }
      const endWait = scheduler.wait(journal.world.clock.wallMs() + checkInMs, check)
      this.#checks.set(check, call.step.child?.path)
      call.stop = () => void (this.#checks.delete(check) && endWait())
    })
  }

  /** Asks the child to roll back, unless it has ended or is past its point of no return. */
  async cancel(step: StepRecord): Promise<void> {
    const { journal, scheduler } = this.#deps
    const { lifecycle } = journal
    const { child } = step
    if (child === undefined || child.state === 'cancelled' || child.state === 'ended') return
    const cancelling = async (): Promise<void> => {
      await this.#starting.get(step)
      // The reason is stored first. Otherwise a replay would take the child's rollback for a failure.
      await journal.save()
      const rollsBack = await this.#withinCallLimit(() => cancelChild(journal.parts, child))
      if (rollsBack !== undefined) return lifecycle.moveChild(step, { state: 'cancelled', rollsBack })
      const end = await this.#withinCallLimit(() => journal.parts.runs.signal(journal.path, child.mail))
      if (end === undefined) return lifecycle.moveChild(step, { state: 'ended', rollsBack: true })
      lifecycle.moveChild(step, { state: 'cancelled', rollsBack: end.error !== undefined })
    }
    await scheduler.track(cancelling())
  }

  /** Waits for a cancelled child. If it has completed after all, the step gets its result. */
  async end(step: StepRecord, onWait?: () => void): Promise<void> {
    const { lifecycle } = this.#deps.journal
    const { child } = step
    if (child === undefined || child.state === 'ended') return
    onWait?.()
    await new Promise<void>((resolve) => {
      this.#deps.signals.wait(child.mail, ({ value = '', error }) => {
        lifecycle.moveChild(step, { state: 'ended' })
        lifecycle.noteStep(step, { result: error === undefined ? value : undefined })
        resolve()
      })
    })
  }

  async #start(step: StepRecord, start: ChildStart): Promise<IdInUse | void> {
    const { journal, definition, scheduler, failures } = this.#deps
    const { lifecycle, record: parent, world } = journal
    let record: RunRecord
    try {
      const { timeout, key, tags } = start
      const { schema } = start.form
      const input = schema === undefined ? start.input : await checkedData(schema, start.input, 'input')
      if (step.state !== 'open') return
      record = newRecord(world, start.form, input, { timeout, key, tags }, parent)
      if (step.child === undefined) this.#link(step, start)
    } catch (error) {
      return step.state === 'open' ? failures.parkAt(step, error) : undefined
    }
    const child = step.child as Child
    await scheduler.save()
    if (step.state !== 'open' || parent.status.state !== 'running') return
    const key = shareKeyOf(parent, definition.options.perKey)
    const family = { parent: { path: journal.path, mail: child.mail, key }, lineage: lineageOf(parent, step) }
    try {
      const result = await this.#withinCallLimit(() =>
        this.#commitStart(step, updated(record, { origin: family })),
      )
      if (typeof result === 'object') return 'checkInMs' in result ? result : this.#join(step, result)
      lifecycle.moveChild(step, { state: result === undefined ? 'started' : 'ended' })
      if (result === undefined) return
      if (step.state === 'open') lifecycle.complete(step, result)
      else lifecycle.noteStep(step, { result })
    } catch (error) {
      if (!isAlthingError(error, 'conflict')) throw error
      const cause = storedError(error)
      lifecycle.failChild(step, { ...failures.describe(error), cause })
    }
  }

  async #withinCallLimit<T>(call: () => Promise<T>): Promise<T> {
    const { journal, scheduler } = this.#deps
    const slots = (this.#slots ??= new Slots(maxConcurrentCalls))
    const { taskOver } = scheduler
    const slot = slots.enter()
    try {
      if (slot !== undefined) await slot
      if (slot !== undefined && taskOver.fired !== undefined) throw taskOver.fired.reason
      return await journal.throughOutage(call)
    } finally {
      slots.leave()
    }
  }

  /** Takes the outcome of a run that something else has started, or returns when to poll again. */
  #join(step: StepRecord, other: RunRecord): IdInUse | void {
    const { lifecycle, record, world } = this.#deps.journal
    if (step.state !== 'open') return
    // After a resume, the step that started a failed run is about to resume it, so that failure is not final.
    const isOwner = ({ state, child }: StepRecord): boolean =>
      state === 'open' && child !== undefined && child.mail === other.origin.parent?.mail
    if (!hasEnded(other) || (other.status.state !== 'completed' && record.steps.some(isOwner))) {
      const { minMs, maxMs, share } = joinChecks
      const pauseMs = Math.max(minMs, Math.ceil(share * (world.clock.wallMs() - step.atMs)))
      // Poll before the run expires. Its id would then be free, and the child would start.
      return { checkInMs: Math.min(pauseMs, maxMs, other.retention.keepMs / 2) }
    }
    const { name, id } = placeOf((step.child as Child).path)
    lifecycle.joinChild(step)
    if (other.status.state === 'completed') return void lifecycle.complete(step, other.status.result ?? '')
    const failure = this.#deps.failures.describe(`${name} ${id} ${endText(other.status)}`)
    lifecycle.failChild(step, { ...failure, cause: other.status.cause })
  }

  /**
   * Starts or resumes the child, and then returns `undefined`. It may instead return the result of a child that has
   * completed while its parent had ended, when to poll again, or another run to join. Throws `conflict`.
   */
  async #commitStart(step: StepRecord, record: RunRecord): Promise<string | IdInUse | RunRecord | undefined> {
    const { path, mail } = step.child as Child
    const { parts, path: parentPath, record: parent, job } = this.#deps.journal
    // Since a crash, the child may have run and expired. Only the message of its end then shows that.
    const guards: RunCommit = { expect: [{ is: 'no-signal', path: parentPath, id: mail }], fence: job.fence }
    // After a restore from backup, a child must get the same keys again. After a resume it must not: they may have
    // been compensated.
    const { isScheduled } = parent.origin
    const seed = parent.identity.seed ?? record.identity.seed ?? ''
    const identity = derivedIdentity(digestOf(mail).slice(0, record.identity.nonce.length), seed)
    const first =
      parent.repair.resumed === undefined ? updated(record, { identity, origin: { isScheduled } }) : record
    // The children of a fan-out share their requests, and go through the queue to spread over the workers.
    const starting =
      this.#startingCount === 1 ? parts.startHere?.({ path, record: first }, guards) : undefined
    if (await (starting ?? parts.runs.commit(joined(startOf(parts, path, first), guards)))) return undefined
    const existing = await parts.runs.read(path)
    if ((await parts.runs.signal(parentPath, mail)) !== undefined) return undefined
    if (existing === undefined) throw staleToken(job.fence)
    const other = existing.record
    const isReplaced = other.origin.parent?.mail !== mail && this.#isFormerChild(step, other)
    if (isReplaced && !hasEnded(other)) return { checkInMs: idCheckMs }
    const { name, id } = placeOf(path)
    if (other.origin.parent?.mail !== mail && !isReplaced) {
      // A run that joined itself or an ancestor would wait for ever.
      if (!isBelow(parent, step, other)) return other
      throw refusal('conflict', `the id ${id} is taken by another ${name}`)
    }
    if (!isReplaced && (!hasEnded(other) || other.status.state === 'completed')) return other.status.result
    const next =
      isReplaced || startsAfresh(other)
        ? updated(record, { replay: { checkedFrom: 0 } })
        : await resumedChild(parts, existing, choicesWithin(parent.repair.choices, step.name))
    if (!(await replaceRun(parts, existing, next, guards))) throw staleToken(job.fence)
    return undefined
  }

  /** Whether the run is this step's child from before a restart, retry or resume. The new child may take its id. */
  #isFormerChild(step: StepRecord, { origin: { parent, lineage } }: RunRecord): boolean {
    if (step.replaces !== undefined && parent?.mail === step.replaces) return true
    return originOf(this.#deps.journal.record, step).isForgotten(lineage?.join('>') ?? '')
  }

  /** Chooses the child's path and message id. An operator's retry starts another child, under another key. */
  #link(step: StepRecord, { name, id }: ChildStart): void {
    const { record, lifecycle } = this.#deps.journal
    const key = stepKeyOf(record, step) + (step.attempts === 0 ? '' : `.${step.attempts + 1}`)
    const digest = digestOf(key).slice(0, 32)
    lifecycle.linkChild(step, pathOf(name, id ?? (key.length > 256 ? digest : key)), `child-${digest}`)
    this.#deps.signals.expectChildEnd(`child-${digest}`)
  }
}
