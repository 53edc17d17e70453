import type { Duration } from '../../core/base/duration.ts'
import { fenceCompare, staleToken } from '../../core/block/fencing.ts'
import { isAbsent, recordIn } from '../../core/block/key-operations.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { digestOf } from '../transactions/digest.ts'
import type { Call } from './call.ts'
import type { Efforts } from './efforts.ts'
import { type Mail, mailKey } from './mailbox.ts'
import type { Pass } from './pass.ts'
import {
  keys,
  newEffort,
  pathOf,
  placeOf,
  type SagaRecord,
  type StepRecord,
  stepKeyOf,
} from './saga-record.ts'
import { newRecord, recordWrite, type SagaForm, startWrite } from './saga-start.ts'
import { cancelChild } from './steering.ts'
import { storedError } from './stored-error.ts'

export interface ChildStart {
  readonly name: string
  readonly form: SagaForm
  readonly input: unknown
  readonly id?: string | undefined
  readonly timeout?: Duration | undefined
}

type Child = NonNullable<StepRecord['child']>

/** Starts and cancels the children of a saga. A child's end and its mail to the parent are one commit. */
export class Children {
  readonly #pass: Pass
  readonly #efforts: Efforts
  readonly #starting = new WeakMap<StepRecord, Promise<unknown>>()

  constructor(pass: Pass, efforts: Efforts) {
    this.#pass = pass
    this.#efforts = efforts
  }

  async run(call: Call, start: ChildStart): Promise<void> {
    const pass = this.#pass
    const { step } = call
    if ((step.child?.state ?? 'new') === 'new') {
      const starting = pass.branches.busy(this.#start(step, start))
      this.#starting.set(step, starting)
      await starting
    }
    if (step.state !== 'open') return call.finish()
    if (step.child === undefined || step.child.state === 'new') return await pass.branches.halt()
    call.stop = pass.mail.wait(step.child.mail, (mail) => {
      this.#ended(step, mail)
      call.finish()
    })
  }

  /** Asks the child to undo itself, unless it has ended or is past its point of no return. */
  async cancel(step: StepRecord): Promise<void> {
    const { journal, branches } = this.#pass
    const { child } = step
    if (child === undefined || child.state === 'cancelled' || child.state === 'ended') return
    const cancelling = async (): Promise<void> => {
      await this.#starting.get(step)
      // Otherwise a replay would not know the reason, and take the child's rollback for a failure.
      await journal.save()
      const rollsBack = await cancelChild(journal.parts, child)
      const isRunning = rollsBack !== undefined
      const [mail] = isRunning ? [] : await journal.parts.reads.read([mailKey(journal.path, child.mail)])
      if (child.state !== 'ended')
        child.rollsBack = rollsBack ?? (mail === undefined || recordIn<Mail>(mail).error !== undefined)
      if (child.state !== 'ended') child.state = isRunning || mail !== undefined ? 'cancelled' : 'ended'
      this.#pass.change(step)
    }
    await branches.busy(cancelling())
  }

  /** Waits for a cancelled child. If it has completed after all, the step gets its result. */
  async end(step: StepRecord): Promise<void> {
    const { child } = step
    if (child === undefined || child.state === 'ended') return
    await new Promise<void>((resolve) => {
      this.#pass.mail.wait(child.mail, ({ value, error }) => {
        child.state = 'ended'
        this.#pass.change(step, { result: error === undefined ? (value ?? '') : undefined })
        resolve()
      })
    })
  }

  async #start(step: StepRecord, start: ChildStart): Promise<void> {
    const pass = this.#pass
    const { parts, path, job } = pass.journal
    let record: SagaRecord
    try {
      record = newRecord(pass.world, start.form, start.input, {
        timeout: start.timeout,
        keepFor: pass.record.keepMs,
      })
      if (step.child === undefined) this.#link(step, start)
    } catch (error) {
      return pass.refuse(step, error)
    }
    const child = step.child as Child
    await pass.branches.save()
    if (step.state !== 'open' || pass.record.state !== 'running') return
    const { compare, then } = startWrite(
      child.path,
      await recordWrite(parts, child.path, { ...record, parent: { path, mail: child.mail } }),
    )
    // The child may have run and been forgotten since a crash, and then only its mail is left.
    const mail = mailKey(path, child.mail)
    const write = { compare: [...compare, isAbsent(mail), fenceCompare(job.fence)], then }
    const wake = { queue: start.form.queue, path: child.path, id: parts.jobs.newId(), isNewWork: true }
    if (!(await parts.jobs.write(write, wake))) {
      const [open, ended, sent] = await parts.reads.read([
        keys.open + child.path,
        keys.ended + child.path,
        mail,
      ])
      const other = open ?? ended
      if (other === undefined && sent === undefined) throw staleToken(job.fence)
      if (
        sent === undefined &&
        other !== undefined &&
        recordIn<SagaRecord>(other).parent?.mail !== child.mail
      ) {
        const taken = refusal(
          'conflict',
          `the id ${placeOf(child.path).id} is taken by another ${start.name}`,
        )
        return pass.settle(step, 'failed', {
          ...pass.failureOf(taken),
          cause: storedError(taken),
          child: undefined,
          undo: undefined,
        })
      }
    }
    child.state = 'started'
    pass.change(step)
  }

  /** An operator's retry starts another child, under another key. */
  #link(step: StepRecord, { name, id }: ChildStart): void {
    const pass = this.#pass
    const attempts = step.attempts + 1
    const key = stepKeyOf(pass.record, step) + (attempts === 1 ? '' : `.${attempts}`)
    const digest = digestOf(key).slice(0, 32)
    const path = pathOf(name, id ?? (key.length > 256 ? digest : key))
    pass.change(step, { attempts, child: { path, mail: `child-${digest}`, state: 'new' }, undo: newEffort() })
    pass.mail.expect(`child-${digest}`)
  }

  #ended(step: StepRecord, { value = '', error, cause }: Mail): void {
    const child = step.child as Child
    child.state = 'ended'
    if (error === undefined) this.#efforts.keepText(step, value)
    else {
      const { name, id } = placeOf(child.path)
      this.#pass.settle(step, 'failed', {
        ...this.#pass.failureOf(`${name} ${id} ${error}`),
        cause,
        undo: undefined,
      })
    }
  }
}
