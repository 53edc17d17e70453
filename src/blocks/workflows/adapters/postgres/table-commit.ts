import { digestOf } from '../../../../core/block/digest.ts'
import { deleteKey, isAbsent, writtenAt } from '../../../../core/block/key-operations.ts'
import { randomId } from '../../../../core/block/names.ts'
import { fenceCompare } from '../../../../core/contracts/fenced-txn.ts'
import type { Compare, Fence, Operation } from '../../../../core/contracts/store.ts'
import type { World } from '../../../../core/contracts/world.ts'
import { validateMutation } from '../../../../core/model/validate.ts'
import { hexOf, txnJson } from '../../../../engines/postgres/command-json.ts'
import { jobKeyPattern } from '../../../../engines/postgres/key-bounds.ts'
import { endedRecord, placeOf, type RunRecord, type StepRecord, updated } from '../../model/run-record.ts'
import { rareStatesOf } from '../../model/run-states.ts'
import { keys } from '../keys/run-keys.ts'
import { outputWake, ownerMark, ownerNotice, parkedNotice } from '../../storage/owner-writes.ts'
import type { Wake } from '../../storage/run-jobs.ts'
import {
  amended,
  contentOf,
  type EndRun,
  type RunChange,
  type RunCommit,
  type RunCondition,
  type SaveRun,
  type StoredRun,
} from '../../storage/run-store.ts'
import { holderOf, type MovedRun, type TableJobs } from '../../storage/run-tables.ts'
import type { SentCommit } from './run-calls.ts'
import { runEvents as event, signalKinds as kinds, stateCodes } from './sql/tables.ts'
import type { TableInbox } from './table-inbox.ts'
import { headText, stateOf, storedSteps, type Version, versionOf } from './table-run.ts'

/** What must hold for one run. */
interface Condition {
  stamp?: number
  run?: string
  owner?: number
  isOpen?: boolean
  isNotEnded?: true
  isNotCancelled?: true
  lastSignal?: number
}

/** The fields are those of `change_runs`. */
interface Change extends Readonly<Record<string, unknown>> {
  readonly do: string
}

export interface CommitParts {
  readonly world: World
  readonly jobs: TableJobs
  /** The version that each record was started with. */
  readonly starts: WeakMap<RunRecord, Version>
  newStamp(): number
}

const anyChange = event.end | event.save | event.release
const noRun = '00000000-0000-0000-0000-000000000000'

/** One `RunCommit` as an argument of `commit_runs`. It reads the records when it is made. */
export class TableCommit {
  /** The new stamp of the run that it saves or ends. */
  stamp: number | undefined
  /** It leaves its run without a holder. */
  releases = false
  readonly #parts: CommitParts
  readonly #conditions = new Map<string, Condition>()
  readonly #others: object[] = []
  readonly #changes: Change[] = []
  /** What it locks, each with the events that it causes there. */
  readonly #topics = new Map<string, number>()
  readonly #compare: Compare[] = []
  readonly #then: Operation[] = []
  readonly #wakes: Wake[] = []
  #onSuccess: (() => void) | undefined
  #onRefusal: (() => void) | undefined

  constructor(parts: CommitParts, { expect = [], changes = [], fence, wake, passenger }: RunCommit) {
    this.#parts = parts
    for (const condition of expect) this.#expect(condition)
    if (fence !== undefined) this.#fence(fence)
    if (passenger !== undefined) this.withKeys(passenger.request.compare, passenger.request.then)
    for (const change of changes) this.#add(change)
    if (wake !== undefined) this.#wakes.push(wake)
  }

  withKeys(compare: readonly Compare[], then: readonly Operation[]): this {
    this.#compare.push(...compare)
    this.#then.push(...then)
    return this
  }

  /** Requires that these keys are absent, without the store's lock. Whoever writes one must lock one of its runs. */
  unless(present: readonly string[]): this {
    for (const key of present) this.#check(isAbsent(key))
    return this
  }

  /** Frees the run from this holder, if it still has it. */
  release(path: string, owner: number): this {
    this.#on(path).owner = owner
    this.#change(path, event.release, { do: 'release' })
    return this
  }

  /** The run that it starts has no job, and belongs to this lease. */
  holdBy(owner: number): this {
    Object.assign(this.#changes[0] as Change, { owner })
    this.#wakes.length = 0
    return this
  }

  import({ run, stamp, untilMs, cancel, inbox, named, kept, late, wasCancelledLate }: MovedRun): this {
    const { path, record } = run
    this.#put(path, record, { stamp, untilMs, cancel, result: record.status.result })
    for (const [name, value] of named) this.#send(path, kinds.named, digestOf(name), [name, value])
    for (const [id, signal] of inbox) this.#send(path, kinds.queued, id, signal)
    for (const [id, signal] of kept) this.#send(path, kinds.kept, id, signal)
    for (const signal of late) this.#send(path, kinds.late, signal.id, signal)
    if (wasCancelledLate) this.#send(path, kinds.cancel, '', {})
    return this
  }

  /** `nudge` is added only if something has come for its run. `queue` must not be paused. Throws like a transaction. */
  sent(more: { readonly nudge?: Wake | undefined; readonly queue?: string | undefined } = {}): SentCommit {
    const txn = { type: 'txn', compare: this.#compare, then: this.#then, else: [] } as const
    const hasKeys = txn.compare.length + txn.then.length > 0
    if (hasKeys) validateMutation(txn)
    const expect = [
      ...[...this.#conditions].map(([path, each]) => ({ ...placeOf(path), ...each })),
      ...this.#others,
    ]
    const json = JSON.stringify({
      topics: [...this.#topics],
      expect: expect.length === 0 ? undefined : expect,
      changes: this.#changes,
      txn: hasKeys ? txnJson(txn) : undefined,
      jobs: this.#wakes.length === 0 ? undefined : this.#wakes.flatMap((wake) => this.#jobsOf(wake)),
      nudge: more.nudge && { ...placeOf(more.nudge.path), jobs: this.#jobsOf(more.nudge) },
      queue: more.queue && encodeURIComponent(more.queue),
    })
    const ofJobs = txn.compare.filter(({ key }) => jobKeyPattern.test(key))
    return { json, heldKeys: hasKeys ? ofJobs.map(({ key }) => hexOf(key)) : undefined }
  }

  /** Call it once, also after a failure. */
  settle(isWritten: boolean): void {
    ;(isWritten ? this.#onSuccess : this.#onRefusal)?.()
  }

  #jobsOf(wake: Wake): object[] {
    return this.#parts.jobs
      .additionsOf(wake)
      .map(({ queue, job }) => ({ queue, entries: [job], announces: true }))
  }

  #on(path: string): Condition {
    const condition = this.#conditions.get(path) ?? {}
    this.#conditions.set(path, condition)
    this.#touch(placeOf(path), 0)
    return condition
  }

  #touch({ name, id }: { readonly name: string; readonly id: string }, events: number): void {
    const topic = `${name}\n${id}`
    this.#topics.set(topic, (this.#topics.get(topic) ?? 0) | events)
  }

  #change(path: string, events: number, change: Change): void {
    const place = placeOf(path)
    this.#touch(place, events)
    this.#changes.push({ ...place, ...change })
  }

  #fence(fence: Fence): void {
    const holder = holderOf(fence)
    if (holder !== undefined) return void (this.#on(holder.path).owner = holder.owner)
    this.#check(fenceCompare(fence))
  }

  #check(compare: Compare): void {
    this.#others.push({ compare: txnJson({ type: 'txn', compare: [compare], then: [], else: [] }).compare })
  }

  #expect(condition: RunCondition): void {
    switch (condition.is) {
      case 'unchanged':
        return void (this.#on(condition.run.path).stamp = versionOf(condition.run)?.stamp ?? -1)
      case 'still-open':
        return void Object.assign(this.#on(condition.run.path), {
          isOpen: true,
          run: versionOf(condition.run)?.row?.[2] ?? noRun,
        })
      case 'open':
      case 'not-open':
        return void (this.#on(condition.path).isOpen = condition.is === 'open')
      case 'not-ended':
        return void (this.#on(condition.path).isNotEnded = true)
      case 'not-cancelled':
        return void (this.#on(condition.path).isNotCancelled = true)
      case 'inbox-unchanged': {
        const { path, lastSignal } = condition.inbox as TableInbox
        return void (this.#on(path).lastSignal = lastSignal)
      }
      case 'no-signal':
        return this.#expectNoSignal(condition.path, kinds.queued, condition.id)
      case 'no-receipt':
        this.#touch({ name: '', id: condition.id }, 0)
        return void this.#others.push({ noReceipt: condition.id })
      case 'still-held':
        return void this.#compare.push(writtenAt(condition.lock.key, condition.lock.modRevision))
    }
  }

  #expectNoSignal(path: string, kind: number, id: string): void {
    this.#touch(placeOf(path), 0)
    this.#others.push({ ...placeOf(path), kind, noSignal: id })
  }

  #add(change: RunChange): void {
    switch (change.do) {
      case 'save':
        return this.#save(change)
      case 'end':
        return this.#end(change)
      case 'start':
        this.#then.push(...ownerMark(change.path, change.record))
        return void this.#parts.starts.set(change.record, this.#put(change.path, change.record))
      case 'continue':
        this.releases = true
        return void this.#put(change.run.path, change.record, { releases: true })
      case 'replace':
        this.#then.push(...ownerMark(change.run.path, change.record))
        return void this.#put(change.run.path, change.record)
      case 'amend': {
        const record = amended(change.run.record, change.fields)
        const untilMs = storable((record.status.endMs ?? record.timing.startMs) + record.retention.keepMs)
        return void this.#write(change.run, record, event.save, untilMs)
      }
      case 'erase':
        return this.#change(change.run.path, anyChange, { do: 'erase' })
      case 'cancel':
        return this.#change(change.path, event.cancel, { do: 'cancel', cancel: change.reason })
      case 'send':
        return this.#send(change.path, kinds.queued, change.id, change.signal)
      case 'take':
        return this.#change(change.path, 0, { do: 'take', other: change.id })
      case 'note-signal':
        return this.#send(change.run.path, kinds.late, change.signal.id, change.signal)
      case 'note-cancel':
        return this.#send(change.run.path, kinds.cancel, '', {})
      case 'erase-reply':
        this.#then.push(deleteKey(keys.replies + change.id))
        return void this.#changes.push({ do: change.do, other: change.id })
      default: {
        const body = JSON.stringify(change.do === 'reply' ? change.reply : (change.value ?? {}))
        this.#touch({ name: '', id: change.id }, change.do === 'reply' ? event.end : 0)
        this.#changes.push({ do: change.do, other: change.id, untilMs: storable(change.untilMs), body })
      }
    }
  }

  #send(path: string, kind: number, id: string, body: object): void {
    const events = kind === kinds.queued ? event.signal : 0
    this.#change(path, events, { do: 'send', kind, other: id, body: JSON.stringify(body) })
  }

  #put(
    path: string,
    record: RunRecord,
    fields: { readonly stamp?: number; readonly [field: string]: unknown } = {},
  ): Version {
    const { world } = this.#parts
    const { tags, timing, dispatch } = record
    const input = record.input.text
    const { rows, pending, bytes: stepBytes } = storedSteps(record.steps)
    const stamp = fields.stamp ?? this.#parts.newStamp()
    const head = headText(record)
    const bytes = input.length + (record.status.result?.length ?? 0) + stepBytes
    const parent = record.origin.parent && placeOf(record.origin.parent.path)
    // Runs of one time share the pages of the steps' index.
    const run = Math.floor(world.clock.wallMs()).toString(16).padStart(12, '0') + randomId(world, 10)
    this.#change(path, anyChange, {
      ...{
        do: 'put',
        run,
        state: stateOf(record),
        startedMs: Math.floor(timing.startMs),
        key: dispatch.turn?.key,
      },
      ...{ tags, parentName: parent?.name, parentId: parent?.id, input, head, pending, steps: rows, bytes },
      ...fields,
      stamp,
    })
    return { stamp, bytes, head, isParked: false }
  }

  #save({ run, fields, isRetried, reportsParked }: SaveRun): void {
    const record = fields === undefined ? run.record : updated(run.record, fields)
    const mayBeReset = ({ state, undo }: StepRecord): boolean => state === 'open' || undo?.state === 'open'
    if (isRetried === true) for (const step of record.steps.filter(mayBeReset)) run.changed.add(step)
    const wasParked = versionOf(run)?.isParked
    this.releases = fields !== undefined && record.dispatch.job === undefined
    const isParked = this.#write(run, record, event.save)
    if (reportsParked === true && isParked && !wasParked)
      this.#then.push(...parkedNotice(this.#parts.world, run.path, record))
  }

  #end(change: EndRun): void {
    const { run, end, inbox, unread = [] } = change
    const { world, jobs } = this.#parts
    const { path } = run
    const ended = endedRecord(run.record, end, unread.length > 0)
    this.releases = true
    this.#write(run, ended, anyChange, storable(world.clock.wallMs() + ended.retention.keepMs))
    if (inbox !== 'empty')
      this.#change(path, 0, { do: 'clear', kind: inbox === 'clear' ? kinds.queued : kinds.named })
    for (const [id, entry] of unread)
      this.#send(path, kinds.kept, id || `signal-${digestOf(entry.signal).slice(0, 32)}`, contentOf(entry))
    const notice = ownerNotice(this.#parts, change, ended)
    this.withKeys(notice.compare, [...notice.then, ...outputWake(world, jobs, path, ended)])
  }

  /** Returns whether the run is parked afterwards. */
  #write(run: StoredRun, record: RunRecord, events: number, untilMs?: number): boolean {
    const version = versionOf(run) as Version
    const { written, rows, pending, bytes: stepBytes } = storedSteps(run.changed)
    const stamp = this.#parts.newStamp()
    const head = headText(record)
    const state = stateOf(record)
    const result = untilMs === undefined ? undefined : record.status.result
    const bytes = Math.min(2 ** 31 - 1, version.bytes + stepBytes + (result?.length ?? 0))
    const isParked = state !== stateCodes.running && rareStatesOf(record).includes('parked')
    this.stamp = stamp
    this.#change(run.path, events, {
      ...{ do: 'save', state, untilMs, result, head: head === version.head ? undefined : head },
      ...{ pending, steps: rows, bytes, stamp, releases: this.releases || undefined },
    })
    for (const step of written) run.changed.delete(step)
    this.#onSuccess = () => Object.assign(version, { stamp, bytes, head, isParked })
    this.#onRefusal = () => written.forEach((step) => run.changed.add(step))
    return isParked
  }
}

/** PostgreSQL's timestamps end before JavaScript's numbers do. */
export function storable(wallMs: number): number {
  return Math.ceil(Math.min(wallMs, 8e15))
}
