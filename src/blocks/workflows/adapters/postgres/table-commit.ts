import type { StoreLayer } from '../../../../core/encryption/encrypted-store.ts'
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
  keptIdOf,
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
import { column, headText, stateOf, storedSteps, type Version, versionOf } from './table-run.ts'

/** The conditions on one run's row. `run_conditions_hold` in `sql/committing.ts` checks them. */
interface Condition {
  stamp?: number
  run?: string
  owner?: number
  isOpen?: boolean
  isNotEnded?: true
  isNotCancelled?: true
  lastSignal?: number
}

/** One change for `change_runs` in `sql/committing.ts`. Its field `other` is the id of a signal, receipt or reply. */
interface Change extends Readonly<Record<string, unknown>> {
  readonly do: string
}

export interface CommitParts {
  readonly world: World
  readonly jobs: TableJobs
  /** The row's version for each record that this process has started, so that its first task needs no read. */
  readonly starts: WeakMap<RunRecord, Version>
  newStamp(): number
}

const maxSqlInteger = 2 ** 31 - 1
export const maxWallMs = 8e15
const noEvents = 0
const anyChange = event.end | event.save | event.release
/** No row has this internal id or this stamp, so a condition on either fails. */
const noStamp = -1
const noRun = '00000000-0000-0000-0000-000000000000'

/**
 * Turns one `RunCommit` into an argument of the SQL function `commit_runs`. The constructor encodes the records. A
 * "held" run belongs to the lease (`owner`) of the process that started it, which runs it without a job.
 */
export class TableCommit {
  /** The new stamp (the row's version) of the run that this commit saves or ends. */
  stamp: number | undefined
  /** True if the commit frees its run from the lease of the process that started it. */
  releases = false
  readonly #parts: CommitParts
  readonly #conditions = new Map<string, Condition>()
  readonly #otherConditions: object[] = []
  readonly #changes: Change[] = []
  /** The runs (`NAME\nID`) and receipts (`\nID`) that the commit locks, each with the event bits for their watchers. */
  readonly #topics = new Map<string, number>()
  #compare: Compare[] = []
  #then: Operation[] = []
  readonly #wakes: Wake[] = []
  #onSuccess: (() => void) | undefined
  #onRefusal: (() => void) | undefined

  constructor(parts: CommitParts, { expect = [], changes = [], fence, wake, userWrites }: RunCommit) {
    this.#parts = parts
    for (const condition of expect) this.#expect(condition)
    if (fence !== undefined) this.#fence(fence)
    if (userWrites !== undefined) this.withKeys(userWrites.request.compare, userWrites.request.then)
    for (const change of changes) this.#add(change)
    if (wake !== undefined) this.#wakes.push(wake)
  }

  /** Adds conditions and writes on the store's keys, for which the commit must take the store's lock. */
  withKeys(compare: readonly Compare[], then: readonly Operation[]): this {
    this.#compare.push(...compare)
    this.#then.push(...then)
    return this
  }

  /** Seals the values among the keys, which reach the engine past the store's layer. `undefined` if there are none. */
  sealKeys(layer: StoreLayer | undefined): Promise<void> | undefined {
    if (this.#then.length + this.#compare.length === 0) return undefined
    return layer?.joining({ compare: this.#compare, then: this.#then }).then(({ compare, then }) => {
      this.#compare = [...compare]
      this.#then = [...then]
    })
  }

  /** Requires that these keys are absent, without the store's lock. Any writer of them must lock one of these runs. */
  unless(absentKeys: readonly string[]): this {
    for (const key of absentKeys) this.#expectKey(isAbsent(key))
    return this
  }

  /** Frees the run from this lease, if that still has it. */
  release(path: string, owner: number): this {
    this.#conditionOf(path).owner = owner
    this.#change(path, event.release, { do: 'release' })
    return this
  }

  /** Gives the run that this commit starts to the lease `owner`, whose process runs it without a job. */
  holdBy(owner: number): this {
    Object.assign(this.#changes[0] as Change, { owner })
    this.#wakes.length = 0
    return this
  }

  /** Adds a whole run that comes from the keys, with its signals and late requests. */
  import({ run, stamp, untilMs, cancel, inbox, named, kept, late, wasCancelledLate }: MovedRun): this {
    const { path, record } = run
    this.#insertRun(path, record, { stamp, untilMs, cancel, result: record.status.result })
    for (const [name, value] of named) this.#addSignal(path, kinds.named, digestOf(name), [name, value])
    for (const [id, signal] of inbox) this.#addSignal(path, kinds.queued, id, signal)
    for (const [id, signal] of kept) this.#addSignal(path, kinds.kept, id, signal)
    for (const signal of late) this.#addSignal(path, kinds.late, signal.id, signal)
    if (wasCancelledLate) this.#addSignal(path, kinds.cancel, '', {})
    return this
  }

  /**
   * Encodes the commit. The job `nudge` is added only if a signal or cancellation awaits its run. With `queue`, the
   * commit is refused while that queue is paused. Throws like a store transaction that is invalid.
   */
  sent(more: { readonly nudge?: Wake | undefined; readonly queue?: string | undefined } = {}): SentCommit {
    const txn = { type: 'txn', compare: this.#compare, then: this.#then, else: [] } as const
    const hasKeys = txn.compare.length + txn.then.length > 0
    if (hasKeys) validateMutation(txn)
    const expect = [
      ...[...this.#conditions].map(([path, each]) => ({ ...placeOf(path), ...each })),
      ...this.#otherConditions,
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
    const jobCompares = txn.compare.filter(({ key }) => jobKeyPattern.test(key))
    return { json, heldKeys: hasKeys ? jobCompares.map(({ key }) => hexOf(key)) : undefined }
  }

  /** Updates the saved run in memory. Call it once, also after a failure. */
  settle(isWritten: boolean): void {
    if (isWritten) this.#onSuccess?.()
    else this.#onRefusal?.()
  }

  #jobsOf(wake: Wake): object[] {
    return this.#parts.jobs
      .additionsOf(wake)
      .map(({ queue, job }) => ({ queue, entries: [job], announces: true }))
  }

  #conditionOf(path: string): Condition {
    const condition = this.#conditions.getOrInsertComputed(path, () => ({}))
    this.#lock(placeOf(path))
    return condition
  }

  #lock({ name, id }: { readonly name: string; readonly id: string }, events = noEvents): void {
    const topic = `${name}\n${id}`
    this.#topics.set(topic, (this.#topics.get(topic) ?? 0) | events)
  }

  #change(path: string, events: number, change: Change): void {
    const place = placeOf(path)
    this.#lock(place, events)
    this.#changes.push({ ...place, ...change })
  }

  #fence(fence: Fence): void {
    const holder = holderOf(fence)
    if (holder !== undefined) return void (this.#conditionOf(holder.path).owner = holder.owner)
    this.#expectKey(fenceCompare(fence))
  }

  #expectKey(compare: Compare): void {
    const encoded = txnJson({ type: 'txn', compare: [compare], then: [], else: [] })
    this.#otherConditions.push({ compare: encoded.compare })
  }

  #expect(condition: RunCondition): void {
    switch (condition.is) {
      case 'unchanged':
        return void (this.#conditionOf(condition.run.path).stamp = versionOf(condition.run)?.stamp ?? noStamp)
      case 'still-open':
        return void Object.assign(this.#conditionOf(condition.run.path), {
          isOpen: true,
          run: versionOf(condition.run)?.row?.[column.run] ?? noRun,
        })
      case 'open':
      case 'not-open':
        return void (this.#conditionOf(condition.path).isOpen = condition.is === 'open')
      case 'not-ended':
        return void (this.#conditionOf(condition.path).isNotEnded = true)
      case 'not-cancelled':
        return void (this.#conditionOf(condition.path).isNotCancelled = true)
      case 'inbox-unchanged': {
        const { path, lastSignal } = condition.inbox as TableInbox
        return void (this.#conditionOf(path).lastSignal = lastSignal)
      }
      case 'no-signal':
        this.#lock(placeOf(condition.path))
        return void this.#otherConditions.push({
          ...placeOf(condition.path),
          kind: kinds.queued,
          noSignal: condition.id,
        })
      case 'no-receipt':
        this.#lock({ name: '', id: condition.id })
        return void this.#otherConditions.push({ noReceipt: condition.id })
      case 'still-held':
        return void this.#compare.push(writtenAt(condition.lock.key, condition.lock.modRevision))
    }
  }

  #add(change: RunChange): void {
    switch (change.do) {
      case 'save':
        return this.#save(change)
      case 'end':
        return this.#end(change)
      case 'start':
        this.#then.push(...ownerMark(change.path, change.record))
        return void this.#parts.starts.set(change.record, this.#insertRun(change.path, change.record))
      case 'continue':
        this.releases = true
        return void this.#insertRun(change.run.path, change.record, { releases: true })
      case 'replace':
        this.#then.push(...ownerMark(change.run.path, change.record))
        return void this.#insertRun(change.run.path, change.record)
      case 'amend': {
        const record = amended(change.run.record, change.fields)
        const untilMs = storable((record.status.endMs ?? record.timing.startMs) + record.retention.keepMs)
        return void this.#updateRun(change.run, record, event.save, untilMs)
      }
      case 'erase':
        return this.#change(change.run.path, anyChange, { do: 'erase' })
      case 'cancel':
        return this.#change(change.path, event.cancel, { do: 'cancel', cancel: change.reason })
      case 'send':
        return this.#addSignal(change.path, kinds.queued, change.id, change.signal)
      case 'take':
        return this.#change(change.path, noEvents, { do: 'take', other: change.id })
      case 'note-signal':
        return this.#addSignal(change.run.path, kinds.late, change.signal.id, change.signal)
      case 'note-cancel':
        return this.#addSignal(change.run.path, kinds.cancel, '', {})
      case 'erase-reply':
        this.#then.push(deleteKey(keys.replies + change.id))
        return void this.#changes.push({ do: change.do, other: change.id })
      default: {
        const body = JSON.stringify(change.do === 'reply' ? change.reply : (change.value ?? {}))
        this.#lock({ name: '', id: change.id }, change.do === 'reply' ? event.end : noEvents)
        this.#changes.push({ do: change.do, other: change.id, untilMs: storable(change.untilMs), body })
      }
    }
  }

  #addSignal(path: string, kind: number, id: string, body: object): void {
    const events = kind === kinds.queued ? event.signal : noEvents
    this.#change(path, events, { do: 'send', kind, other: id, body: JSON.stringify(body) })
  }

  #insertRun(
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
    // A run's internal id begins with the time, so that runs of one time share the pages of the steps' index.
    const run = Math.floor(world.clock.wallMs()).toString(16).padStart(12, '0') + randomId(world, 10)
    this.#change(path, anyChange, {
      do: 'put',
      run,
      state: stateOf(record),
      startedMs: Math.floor(timing.startMs),
      key: dispatch.turn?.key,
      ...{ tags, parentName: parent?.name, parentId: parent?.id, input, head, pending, steps: rows, bytes },
      ...fields,
      stamp,
    })
    return { stamp, bytes, head, isParked: false, tags }
  }

  #save(change: SaveRun): void {
    const { run, fields, isRetried, reportsParked } = change
    const record = fields === undefined ? run.record : updated(run.record, fields)
    const mayBeReset = ({ state, undo }: StepRecord): boolean => state === 'open' || undo?.state === 'open'
    if (isRetried === true) for (const step of record.steps.filter(mayBeReset)) run.changed.add(step)
    const wasParked = versionOf(run)?.isParked
    // A save that gives up the run's job ends the task, and so frees a held run.
    this.releases = fields !== undefined && record.dispatch.job === undefined
    const isParked = this.#updateRun(run, record, event.save)
    if (reportsParked === true && isParked && !wasParked)
      this.#then.push(...parkedNotice(this.#parts.world, change, record))
  }

  #end(change: EndRun): void {
    const { run, end, inbox, unread = [] } = change
    const { world, jobs } = this.#parts
    const { path } = run
    const ended = endedRecord(run.record, end, unread.length > 0)
    this.releases = true
    this.#updateRun(run, ended, anyChange, storable(world.clock.wallMs() + ended.retention.keepMs))
    // `clear` deletes the inbox's kinds from this one on, so `pass-on` keeps the queued signals.
    if (inbox !== 'empty')
      this.#change(path, noEvents, { do: 'clear', kind: inbox === 'clear' ? kinds.queued : kinds.named })
    for (const entry of unread) this.#addSignal(path, kinds.kept, keptIdOf(entry), contentOf(entry[1]))
    const notice = ownerNotice(this.#parts, change, ended)
    this.withKeys(notice.compare, [...notice.then, ...outputWake(world, jobs, path, ended)])
  }

  /** Writes the run's row and its changed steps. Returns whether the run is parked afterwards. */
  #updateRun(run: StoredRun, record: RunRecord, events: number, untilMs?: number): boolean {
    const version = versionOf(run) as Version
    const { written, rows, pending, bytes: stepBytes } = storedSteps(run.changed)
    const stamp = this.#parts.newStamp()
    const head = headText(record)
    const state = stateOf(record)
    const result = untilMs === undefined ? undefined : record.status.result
    const bytes = Math.min(maxSqlInteger, version.bytes + stepBytes + (result?.length ?? 0))
    const isParked = state !== stateCodes.running && rareStatesOf(record).includes('parked')
    const { tags } = record
    // Only an insert writes a run's tags. It replaces the row and its steps, and needs no newer SQL functions.
    if (tags !== version.tags) this.#insertRun(run.path, run.record)
    this.stamp = stamp
    this.#change(run.path, events, {
      ...{ do: 'save', state, untilMs, result, head: head === version.head ? undefined : head },
      ...{ pending, steps: rows, bytes, stamp, releases: this.releases || undefined },
    })
    // Steps that change while this commit is in flight are added again, so the next save writes them.
    for (const step of written) run.changed.delete(step)
    this.#onSuccess = () => {
      Object.assign(version, { stamp, bytes, head, isParked, tags })
      for (const row of rows ?? []) (version.written ??= []).push(row)
    }
    this.#onRefusal = () => written.forEach((step) => run.changed.add(step))
    return isParked
  }
}

/** Caps a wall time, since PostgreSQL's timestamps end before JavaScript's numbers do. */
export function storable(wallMs: number): number {
  return Math.ceil(Math.min(wallMs, maxWallMs))
}
