import { fenceCompare } from '../../../../core/block/fencing.ts'
import {
  deleteKey,
  isAbsent,
  isPresent,
  putJson,
  recordIn,
  writtenAt,
} from '../../../../core/block/key-operations.ts'
import { randomId } from '../../../../core/block/names.ts'
import { jsonBytes } from '../../../../core/base/json-bytes.ts'
import { refusal } from '../../../../core/contracts/errors.ts'
import {
  type CallOptions,
  type Compare,
  limitsOf,
  type Operation,
  type Store,
} from '../../../../core/contracts/store.ts'
import type { World } from '../../../../core/contracts/world.ts'
import { reasonTexts } from '../../migrations/record-codes.ts'
import { upgradeRun } from '../../migrations/upgrade-run.ts'
import { endedRecord, hasEnded, type RunRecord, updated } from '../../model/run-record.ts'
import { type RareState, rareStatesOf } from '../../model/run-states.ts'
import { isLarge } from '../../model/values.ts'
import { outputWake, ownerMark, ownerNotice, parkedNotice } from '../../storage/owner-writes.ts'
import {
  amended,
  type EndRun,
  type RunChange,
  type RunCommit,
  type RunCondition,
  type SaveRun,
} from '../../storage/run-store.ts'
import { keepSignals } from './kept-signals.ts'
import {
  attachSignal,
  deleteInbox,
  deleteSignal,
  entryKey,
  type KeyInbox,
  needsAttachment,
  putSignal,
} from './key-inbox.ts'
import type { KeyedJobs, Write } from '../../storage/keyed-jobs.ts'
import {
  deleteHistory,
  expireHistory,
  isUnchanged,
  type KeyedHead,
  PagedRun,
  readHeads,
} from './paged-run.ts'
import {
  endedRuns,
  keptSignalsOf,
  keys,
  lateCancelOf,
  lateSignalsOf,
  receipts,
  updateReplies,
} from './run-keys.ts'
import { entriesOf, entriesOfEnded, relist } from './run-lists.ts'
import { reindex, unindex } from './state-index.ts'
import { asListed, encodeRecord, type RecordValue, type StoredRecord } from './stored-record.ts'
import { lockReleases } from '../../storage/run-locks.ts'
import { fromFlatRun, toFlatRun } from '../../model/flat-run.ts'

export interface KeyParts {
  readonly store: Store
  readonly world: World
  readonly jobs: KeyedJobs
}

type Change<Kind> = Extract<RunChange, { readonly do: Kind }>

const unusedPagesMs = 3_600_000
const maxLateSignals = 1_000
/** The room that a transaction leaves for its job. */
const jobOperations = 8

/** One `RunCommit` as a transaction. What does not fit into it is stored beforehand, where nobody reads it yet. */
export class KeyCommit {
  /** The bytes of the record, if this saves it. */
  saved: Uint8Array | undefined
  readonly #parts: KeyParts
  readonly #commit: RunCommit
  readonly #compare: Compare[]
  readonly #then: Operation[] = []
  /** Left out where the end of a run deletes their whole range, since a transaction writes a key once. */
  readonly #minor: Operation[] = []
  /** Changes of the lists. Those that do not fit into the transaction are left to the repair. */
  readonly #listed: Operation[] = []
  /** The ended run that a start replaces. */
  #replaced: KeyedHead | undefined
  readonly #staged = new Map<RunChange, Write>()
  /** Undoes the staging after a refusal. */
  #cleanUp: Write | undefined
  #releases: readonly Operation[] = []
  #hasKeptSignals = false
  #written: { readonly run: PagedRun; readonly indexed: readonly RareState[] } | undefined

  constructor(parts: KeyParts, commit: RunCommit) {
    this.#parts = parts
    this.#commit = commit
    this.#compare = commit.expect?.flatMap(comparesOf) ?? []
    if (commit.fence !== undefined) this.#compare.push(fenceCompare(commit.fence))
  }

  get needsStaging(): boolean {
    return this.#commit.changes?.some(needsStaging) === true
  }

  /** It may be repeated. */
  async stage(options?: CallOptions): Promise<void> {
    for (const change of this.#commit.changes?.filter(needsStaging) ?? []) {
      const write = await this.#stage(change, options)
      if (write !== undefined) this.#staged.set(change, write)
    }
  }

  /** Reads the records now. Call it once, and then `write`. */
  build(): this {
    for (const change of this.#commit.changes ?? []) this.#add(change)
    if (this.#commit.passenger) this.#include(this.#commit.passenger.request)
    return this
  }

  /** With the pages that its run has not stored by now. */
  write(guards: readonly Compare[] = []): Write {
    const then = this.#then
    const compare = [...this.#compare, ...guards]
    const isDeleted = (write: Operation): boolean =>
      then.some((each) => 'end' in each && each.key <= write.key && write.key < (each.end ?? ''))
    const minor = [...(this.#written?.run.unwritten ?? []), ...this.#minor]
    const needed = [...then, ...minor.filter((each) => !isDeleted(each))]
    const room = limitsOf(this.#parts.store.capabilities).txnOperationsMax - jobOperations - needed.length
    return { compare, then: [...needed, ...this.#listed.slice(0, Math.max(0, room))] }
  }

  /** A commit with a job gives the revision 0, so its run must be read again. */
  succeeded(revision: number): void {
    if (this.#written === undefined) return
    const { run, indexed } = this.#written
    run.kv = { ...run.kv, value: this.saved ?? new Uint8Array(), modRevision: revision }
    run.indexed = indexed
    if (!run.record.extra?.isListed) run.record.extra = { ...run.record.extra, isListed: true }
    run.unwritten.length = 0
  }

  async refused(options?: CallOptions): Promise<void> {
    if (this.#cleanUp !== undefined) await this.#parts.store.txn(this.#cleanUp, options)
  }

  async #stage(change: RunChange, options: CallOptions | undefined): Promise<Write | undefined> {
    const { store, jobs } = this.#parts
    if (change.do === 'send') return await attachSignal(store, change, jobs.newId())
    if (change.do === 'replace') return await this.#stageSteps(change, options)
    if (change.do === 'start') {
      const [ended] = change.replacesEnded
        ? await readHeads(store, [keys.ended + change.path], options ?? {})
        : []
      this.#replaced = ended
      return isLarge(change.record.input.text)
        ? await this.#stageInput(change.path, change.record)
        : undefined
    }
    if (change.do === 'note-signal') {
      const range = lateSignalsOf(change.run.record)
      const isFull = (await store.range({ ...range, countOnly: true }, options)).count >= maxLateSignals
      const note = putJson(range.key + change.signal.id, change.signal)
      return { compare: [], then: isFull ? [] : [note, ...expireNotes(change.run.record)] }
    }
    if (change.do !== 'end' && change.do !== 'continue') return undefined
    const { path, record } = change.run
    if (change.do === 'end') this.#hasKeptSignals = (await keepSignals(store, change)) || this.#hasKeptSignals
    if (record.effects.locks !== undefined) this.#releases = await lockReleases(store, change.run, options)
    if (change.do === 'end' || !isLarge(change.record.input.text)) return undefined
    return await this.#stageInput(path, change.record)
  }

  /** A large input goes into pages that expire unless this commit succeeds. */
  async #stageInput(path: string, record: RunRecord): Promise<Write> {
    const { store, world } = this.#parts
    // Each try has its own nonce, or the expiry of a failed one would delete the pages of the next.
    const run = unwrittenRun(
      path,
      updated(record, { identity: { nonce: randomId(world, 16) }, replay: { checkedFrom: 0 } }),
    )
    const head = run.head()
    const expiry = expireHistory(head, world.clock.wallMs() + unusedPagesMs)
    const compare = expiry.map(({ key }) => isPresent(key))
    await store.txn({ then: expiry })
    for (const page of run.unwritten)
      if (!(await store.txn({ compare, then: [page] })).succeeded)
        throw refusal('timeout', 'storing the input of the workflow took more than an hour')
    return {
      compare,
      then: [putJson(keys.open + path, encodeRecord(head)), ...expiry.map(({ key }) => deleteKey(key))],
    }
  }

  async #stageSteps({ run, record }: Change<'replace'>, options: CallOptions | undefined): Promise<Write> {
    const next = unwrittenRun(run.path, record)
    const put = putJson(keys.open + run.path, encodeRecord(next.head()))
    for (let pages = next.takeOverflow(); pages.length > 0; pages = next.takeOverflow())
      await this.#parts.store.txn({ then: pages }, options)
    if (next.isLong) this.#cleanUp = { compare: [], then: deleteHistory(next.record) }
    return { compare: [], then: [put, ...next.unwritten] }
  }

  #add(change: RunChange): void {
    const then = this.#then
    const staged = this.#staged.get(change)
    if (staged !== undefined) this.#include(staged)
    if (change.do === 'save') return this.#save(change)
    if (change.do === 'end') return this.#end(change)
    if (change.do === 'amend') {
      const run = change.run as PagedRun
      const record = amended(run.record, change.fields)
      const { unresolved, hasUnresolved, outputName } = toFlatRun(record)
      then.push(
        putJson(run.kv.key, { ...recordIn<RecordValue>(run.kv), unresolved, hasUnresolved, outputName }),
      )
      return this.#reindex(run, record)
    }
    if (change.do === 'take')
      return void this.#minor.push(...deleteSignal(change.path, change.id, change.signal))
    if (change.do === 'continue') {
      const run = change.run as PagedRun
      if (staged === undefined)
        then.push(putJson(keys.open + run.path, encodeRecord(asListed(change.record))))
      then.push(...this.#releases, ...deleteHistory(run.head()))
      return this.#reindex(run, change.record)
    }
    then.push(...operationsOf(change, staged !== undefined))
    if (change.do === 'start') {
      const old = this.#replaced
      if (old !== undefined) this.#minor.push(...unindex(old.path, rareStatesOf(old.record)))
      this.#listed.push(...relist(old === undefined ? [] : entriesOfEnded(old), entriesOf(change)))
    }
    if (change.do === 'erase') this.#listed.push(...relist(entriesOfEnded(change.run), []))
    if (change.do === 'replace') {
      const next = { path: change.run.path, record: change.record }
      this.#listed.push(...relist(entriesOf(change.run), entriesOf(next)))
    }
  }

  #save({ run: given, fields, isRetried, reportsParked }: SaveRun): void {
    const run = given as PagedRun
    if (isRetried === true) run.markRetried()
    const head = asListed(fields === undefined ? run.head() : updated(run.head(), fields))
    this.saved = jsonBytes(encodeRecord(head))
    this.#then.push({ op: 'put', key: keys.open + run.path, value: this.saved })
    const wasParked = run.indexed.includes('parked')
    this.#reindex(run, head)
    if (reportsParked === true && !wasParked && this.#written?.indexed.includes('parked'))
      this.#minor.push(...parkedNotice(this.#parts.world, run.path, head))
  }

  #end(change: EndRun): void {
    const { run: given, end, inbox } = change
    const run = given as PagedRun
    const { world, jobs } = this.#parts
    const { path } = run
    const result = end.status.result && run.stored(end.status.result)
    // Whoever terminates a run does not hold its job, and so must add no pages.
    const head =
      end.status.state === 'terminated' ? fromFlatRun(upgradeRun(recordIn<RecordValue>(run.kv))) : run.head()
    const ended = asListed(endedRecord(head, end, this.#hasKeptSignals))
    // With `pages`, the signals are deleted together with the record.
    if (this.#hasKeptSignals) ended.extra = { pages: 0, ...ended.extra }
    const untilMs = world.clock.wallMs() + ended.retention.keepMs
    this.#then.push(
      deleteKey(keys.open + path),
      ...(ended.status.state === 'completed' ? [] : [deleteKey(keys.cancels + path)]),
      ...(inbox === 'empty' ? [] : inbox === 'clear' ? deleteInbox(path) : [deleteKey(keys.signals + path)]),
      ...this.#releases,
      ...endedRuns.put(path, Object.assign(encodeRecord(ended), { result }), untilMs),
      ...expireHistory(ended, untilMs),
      ...outputWake(world, jobs, path, ended),
    )
    this.#include(ownerNotice(this.#parts, change, ended))
    this.#reindex(run, ended)
    // The run's worker may take some of them after all.
    if (this.#hasKeptSignals && ended.status.state === 'terminated')
      this.#cleanUp = { compare: [isPresent(run.kv.key)], then: [{ op: 'delete', ...keptSignalsOf(ended) }] }
  }

  #reindex(run: PagedRun, next: RunRecord): void {
    const { path, record } = run
    const indexed = rareStatesOf(next)
    this.#minor.push(...reindex(path, run.indexed, next))
    this.#written = { run, indexed }
    if (record.extra?.isListed && !hasEnded(next) && indexed.join() === run.indexed.join()) return
    const before = entriesOf(run, run.indexed, 'open')
    this.#listed.push(
      ...relist(before, entriesOf({ path, record: next }, indexed), record.extra?.isListed && before),
    )
  }

  #include({ compare, then }: Write): void {
    this.#compare.push(...compare)
    this.#then.push(...then)
  }
}

function unwrittenRun(path: string, record: RunRecord): PagedRun {
  return new PagedRun({
    path,
    record: asListed(record),
    kv: { key: keys.open + path, value: new Uint8Array() },
  })
}

/** Notes expire with the history, but a run with quirks may have ended without scheduling that. */
function expireNotes(record: StoredRecord): Operation[] {
  const until = record.extra?.until
  return record.quirks === undefined || until === undefined ? [] : expireHistory(record, Number(until))
}

function needsStaging(change: RunChange): boolean {
  if (change.do === 'start') return change.replacesEnded ?? isLarge(change.record.input.text)
  if (change.do === 'send') return needsAttachment(change.signal)
  if (change.do === 'end')
    return change.run.record.effects.locks !== undefined || (change.unread?.length ?? 0) > 0
  return change.do === 'continue' || change.do === 'replace' || change.do === 'note-signal'
}

/** `isStaged`: its record or signal is in the transaction already. */
function operationsOf(change: RunChange, isStaged: boolean): Operation[] {
  switch (change.do) {
    case 'start': {
      const { path, record } = change
      const ended = change.replacesEnded ? [deleteKey(keys.ended + path)] : []
      return [
        ...(isStaged ? [] : [putJson(keys.open + path, encodeRecord(asListed(record)))]),
        ...ended,
        ...ownerMark(path, record),
      ]
    }
    case 'replace': {
      const { path, record, indexed } = change.run as PagedRun
      const gone = [deleteKey(keys.ended + path), deleteKey(keys.cancels + path), ...deleteHistory(record)]
      return [...gone, ...ownerMark(path, change.record), ...reindex(path, indexed, change.record)]
    }
    case 'erase': {
      const { path, record, indexed, kv } = change.run as PagedRun
      return [deleteKey(kv.key), ...deleteHistory(record), ...unindex(path, indexed)]
    }
    case 'cancel':
      return [putJson(keys.cancels + change.path, reasonTexts[change.reason])]
    case 'send':
      return isStaged ? [] : putSignal(change.path, change.id, change.signal)
    case 'note-cancel':
      return [putJson(lateCancelOf(change.run.record), {}), ...expireNotes(change.run.record)]
    case 'receipt':
      return receipts.put(change.id, change.value ?? {}, change.untilMs)
    case 'reply':
      return updateReplies.put(change.id, change.reply, change.untilMs)
    case 'erase-reply':
      return [deleteKey(keys.replies + change.id)]
    default:
      return []
  }
}

function comparesOf(condition: RunCondition): Compare | Compare[] {
  switch (condition.is) {
    case 'unchanged':
      return isUnchanged(condition.run)
    case 'still-open': {
      const { key, createRevision = -1 } = (condition.run as KeyedHead).kv
      return { target: 'createRevision', key, op: '=', value: createRevision }
    }
    case 'open':
      return isPresent(keys.open + condition.path)
    case 'not-open':
      return isAbsent(keys.open + condition.path)
    case 'not-ended':
      return isAbsent(keys.ended + condition.path)
    case 'not-cancelled':
      return isAbsent(keys.cancels + condition.path)
    case 'inbox-unchanged':
      return (condition.inbox as KeyInbox).isUnchanged
    case 'no-signal':
      return isAbsent(entryKey(condition.path, condition.id))
    case 'no-receipt':
      return isAbsent(keys.sent + condition.id)
    case 'still-held':
      return writtenAt(condition.lock.key, condition.lock.modRevision)
  }
}
