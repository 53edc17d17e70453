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
  type RunHead,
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
  unwrittenRun,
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
import { reasonTexts } from '../../model/run-status.ts'

export interface KeyParts {
  readonly store: Store
  readonly world: World
  readonly jobs: KeyedJobs
}

type Change<Kind> = Extract<RunChange, { readonly do: Kind }>

const stagedPagesKeptMs = 3_600_000
const maxLateSignals = 1_000
/** The operations that a transaction leaves free for adding its job. */
const jobOperations = 8

/**
 * Turns one `RunCommit` into one transaction on the store's keys. Call `stage` if `needsStaging`, then `build` and
 * `write`, and last `succeeded` or `refused`. Staging stores what is too large for the transaction, where nothing
 * reads it yet.
 *
 * A run's record is one key, under `keys.open` or `keys.ended`. A long run also has history "pages" (`PagedRun`).
 * Searches use an index of rare states, such as `parked`, and "lists" of runs by time, key, tag and parent.
 */
export class KeyCommit {
  /** The encoded record, if this commit saves a run. */
  saved: Uint8Array | undefined
  readonly #parts: KeyParts
  readonly #commit: RunCommit
  readonly #compare: Compare[]
  readonly #then: Operation[] = []
  /** Writes that are dropped if the commit also deletes their range, since a transaction may write a key only once. */
  readonly #droppable: Operation[] = []
  /** Changes of the search lists. The background repair makes up for any that do not fit into the transaction. */
  readonly #listWrites: Operation[] = []
  /** The ended run that a start replaces. */
  #replaced: KeyedHead | undefined
  readonly #staged = new Map<RunChange, Write>()
  /** The write that deletes the staged keys if the commit is refused. */
  #cleanUp: Write | undefined
  #lockReleases: readonly Operation[] = []
  #hasKeptSignals = false
  #savedRun:
    | { readonly run: PagedRun; readonly indexed: readonly RareState[]; readonly tags: RunRecord['tags'] }
    | undefined

  constructor(parts: KeyParts, commit: RunCommit) {
    this.#parts = parts
    this.#commit = commit
    this.#compare = commit.expect?.flatMap(comparesOf) ?? []
    if (commit.fence !== undefined) this.#compare.push(fenceCompare(commit.fence))
  }

  get needsStaging(): boolean {
    return this.#commit.changes?.some(needsStaging) === true
  }

  /** Stores large values, and reads what the transaction depends on. It may be repeated. */
  async stage(options?: CallOptions): Promise<void> {
    for (const change of this.#commit.changes?.filter(needsStaging) ?? []) {
      const write = await this.#stage(change, options)
      if (write !== undefined) this.#staged.set(change, write)
    }
  }

  /** Encodes the runs as they are now. Call it once. */
  build(): this {
    for (const change of this.#commit.changes ?? []) this.#add(change)
    if (this.#commit.userWrites) this.#include(this.#commit.userWrites.request)
    return this
  }

  /** The transaction, including the history pages that the run has not stored yet. */
  write(guards: readonly Compare[] = []): Write {
    const then = this.#then
    const compare = [...this.#compare, ...guards]
    const isDeleted = (write: Operation): boolean =>
      then.some((each) => 'end' in each && each.key <= write.key && write.key < (each.end ?? ''))
    const run = this.#savedRun?.run
    const droppable = [...(run?.unwritten ?? []), ...(run?.outlineWrites() ?? []), ...this.#droppable]
    const needed = [...then, ...droppable.filter((each) => !isDeleted(each))]
    const freeOperations =
      limitsOf(this.#parts.store.capabilities).txnOperationsMax - jobOperations - needed.length
    return { compare, then: [...needed, ...this.#listWrites.slice(0, Math.max(0, freeOperations))] }
  }

  /** Moves the saved run to its new version. A commit with a job gives revision 0, so that run must be read again. */
  succeeded(revision: number): void {
    if (this.#savedRun === undefined) return
    const { run, indexed, tags } = this.#savedRun
    run.kv = { ...run.kv, value: this.saved ?? new Uint8Array(), modRevision: revision }
    run.indexed = indexed
    run.listedTags = tags
    if (!run.record.extra?.isListed) run.record.extra = { ...run.record.extra, isListed: true }
    run.markSaved()
  }

  async refused(options?: CallOptions): Promise<void> {
    if (this.#cleanUp !== undefined) await this.#parts.store.txn(this.#cleanUp, options)
  }

  /** Stages one change, and returns what the final transaction must then include for it. */
  async #stage(change: RunChange, options: CallOptions | undefined): Promise<Write | undefined> {
    const { store, jobs } = this.#parts
    if (change.do === 'send') return await attachSignal(store, change, jobs.newId())
    if (change.do === 'replace') return await this.#stageSteps(change, options)
    if (change.do === 'start') {
      if (change.replacesEnded)
        this.#replaced = (await readHeads(store, [keys.ended + change.path], options ?? {}))[0]
      return await this.#stageInput(change.path, change.record)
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
    if (record.effects.locks !== undefined)
      this.#lockReleases = await lockReleases(store, change.run, options)
    return change.do === 'continue' ? await this.#stageInput(path, change.record) : undefined
  }

  /** Stores a large input in pages that expire unless this commit succeeds. A small input needs no staging. */
  async #stageInput(path: string, record: RunRecord): Promise<Write | undefined> {
    if (!isLarge(record.input.text)) return undefined
    const { store, world } = this.#parts
    // Each try has its own nonce, or the expiry of a failed one would delete the pages of the next.
    const identity = {
      nonce: randomId(world, 16),
      keyNonce: record.identity.keyNonce ?? record.identity.nonce,
    }
    const run = unwrittenRun(path, updated(record, { identity, replay: { checkedFrom: 0 } }))
    const head = run.head()
    const expiry = expireHistory(head, world.clock.wallMs() + stagedPagesKeptMs)
    const compare = expiry.map(({ key }) => isPresent(key))
    await store.txn({ then: expiry })
    for (const page of run.unwritten)
      if (!(await store.txn({ compare, then: [page] })).succeeded)
        throw refusal('timeout', 'storing the input of the workflow took more than an hour')
    return {
      compare,
      then: [putOpen(path, head), ...run.outlineWrites(), ...expiry.map(({ key }) => deleteKey(key))],
    }
  }

  async #stageSteps({ run, record }: Change<'replace'>, options: CallOptions | undefined): Promise<Write> {
    const next = unwrittenRun(run.path, record)
    const put = putOpen(run.path, next.head())
    for (let pages = next.takeOverflow(); pages.length > 0; pages = next.takeOverflow())
      await this.#parts.store.txn({ then: pages }, options)
    if (next.isLong) this.#cleanUp = { compare: [], then: deleteHistory(next.record) }
    return { compare: [], then: [put, ...next.unwritten, ...next.outlineWrites()] }
  }

  /** Adds one change's writes to the transaction, with the updates of the state index and the search lists. */
  #add(change: RunChange): void {
    const staged = this.#staged.get(change)
    if (staged !== undefined) this.#include(staged)
    const isStaged = staged !== undefined
    switch (change.do) {
      case 'start':
        return this.#start(change, isStaged)
      case 'save':
        return this.#save(change)
      case 'end':
        return this.#end(change)
      case 'continue': {
        const run = change.run as PagedRun
        if (!isStaged) this.#then.push(putOpen(run.path, asListed(change.record)))
        this.#then.push(...this.#lockReleases, ...deleteHistory(run.head()))
        return this.#reindex(run, change.record)
      }
      case 'replace':
        return this.#replace(change.run as PagedRun, change.record)
      case 'amend':
        return this.#amend(change.run as PagedRun, amended(change.run.record, change.fields))
      case 'erase':
        return this.#erase(change.run as PagedRun)
      case 'take':
        return void this.#droppable.push(...deleteSignal(change.path, change.id, change.signal))
      default:
        this.#then.push(...messageWrites(change, isStaged))
    }
  }

  #start({ path, record, replacesEnded }: Change<'start'>, isStaged: boolean): void {
    const replaced = this.#replaced
    if (!isStaged) this.#then.push(putOpen(path, asListed(record)))
    if (replacesEnded) this.#then.push(deleteKey(keys.ended + path))
    this.#then.push(...ownerMark(path, record))
    if (replaced) this.#droppable.push(...unindex(path, rareStatesOf(replaced.record)))
    this.#listWrites.push(...relist(replaced ? entriesOfEnded(replaced) : [], entriesOf({ path, record })))
  }

  /** Removes the old run. Staging has added the write of the new record. */
  #replace(old: PagedRun, record: RunRecord): void {
    const { path } = old
    this.#then.push(
      deleteKey(keys.ended + path),
      deleteKey(keys.cancels + path),
      ...deleteHistory(old.record),
    )
    this.#then.push(...ownerMark(path, record), ...reindex(path, old.indexed, record))
    this.#listWrites.push(...relist(entriesOf(asLastListed(old)), entriesOf({ path, record })))
  }

  #amend(run: PagedRun, record: RunRecord): void {
    const { unresolved, hasUnresolved, outputName } = toFlatRun(record)
    const value = { ...recordIn<RecordValue>(run.kv), unresolved, hasUnresolved, outputName }
    this.#then.push(putJson(run.kv.key, value))
    this.#reindex(run, record)
  }

  #erase(run: PagedRun): void {
    this.#then.push(deleteKey(run.kv.key), ...deleteHistory(run.record), ...unindex(run.path, run.indexed))
    this.#listWrites.push(...relist(entriesOfEnded(run), []))
  }

  #save(change: SaveRun): void {
    const { run: given, fields, isRetried, reportsParked } = change
    const run = given as PagedRun
    if (isRetried === true) run.markRetried()
    const head = asListed(fields === undefined ? run.head() : updated(run.head(), fields))
    this.saved = jsonBytes(encodeRecord(head))
    this.#then.push({ op: 'put', key: keys.open + run.path, value: this.saved })
    const wasParked = run.indexed.includes('parked')
    this.#reindex(run, head)
    if (reportsParked === true && !wasParked && this.#savedRun?.indexed.includes('parked'))
      this.#droppable.push(...parkedNotice(this.#parts.world, change, head))
  }

  /** Moves the record from the open keys to the ended ones, and schedules its expiry. */
  #end(change: EndRun): void {
    const { run: given, end } = change
    const run = given as PagedRun
    const { world, jobs } = this.#parts
    const { path } = run
    const result = end.status.result && run.stored(end.status.result)
    // A termination does not hold the run's job, so it must add no pages, and keeps the record as it is stored.
    const head =
      end.status.state === 'terminated' ? fromFlatRun(upgradeRun(recordIn<RecordValue>(run.kv))) : run.head()
    const ended = asListed(endedRecord(head, end, this.#hasKeptSignals))
    // Only a record with `pages` has its history range, and so its kept signals, deleted with it.
    if (this.#hasKeptSignals) ended.extra = { pages: 0, ...ended.extra }
    const untilMs = world.clock.wallMs() + ended.retention.keepMs
    this.#then.push(
      deleteKey(keys.open + path),
      ...(ended.status.state === 'completed' ? [] : [deleteKey(keys.cancels + path)]),
      ...inboxDeletes(change),
      ...this.#lockReleases,
      ...endedRuns.put(path, Object.assign(encodeRecord(ended), { result }), untilMs),
      ...expireHistory(ended, untilMs),
      ...outputWake(world, jobs, path, ended),
    )
    this.#include(ownerNotice(this.#parts, change, ended))
    this.#reindex(run, ended)
    // If the termination is refused, the run's worker may still take those signals, so their copies must go.
    if (this.#hasKeptSignals && ended.status.state === 'terminated')
      this.#cleanUp = { compare: [isPresent(run.kv.key)], then: [{ op: 'delete', ...keptSignalsOf(ended) }] }
  }

  /** Moves the run's entries in the state index and in the search lists to those of `next`. */
  #reindex(run: PagedRun, next: RunRecord): void {
    const { path, record } = run
    const indexed = rareStatesOf(next)
    this.#droppable.push(...reindex(path, run.indexed, next))
    this.#savedRun = { run, indexed, tags: next.tags }
    const staysInSameLists =
      record.extra?.isListed &&
      !hasEnded(next) &&
      indexed.join() === run.indexed.join() &&
      next.tags === run.listedTags
    if (staysInSameLists) return
    const before = entriesOf(asLastListed(run), run.indexed, 'open')
    const stored = record.extra?.isListed ? before : []
    this.#listWrites.push(...relist(before, entriesOf({ path, record: next }, indexed), stored))
  }

  #include({ compare, then }: Write): void {
    this.#compare.push(...compare)
    this.#then.push(...then)
  }
}

function asLastListed({ path, record, listedTags }: PagedRun): RunHead {
  return { path, record: { ...record, tags: listedTags } }
}

function inboxDeletes({ run, inbox }: EndRun): Operation[] {
  if (inbox === 'empty') return []
  return inbox === 'clear' ? deleteInbox(run.path) : [deleteKey(keys.signals + run.path)]
}

function putOpen(path: string, record: StoredRecord): Operation {
  return putJson(keys.open + path, encodeRecord(record))
}

/** Late requests expire with the history, but a run of an older release may have ended without scheduling that. */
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

/** The writes of a change that leaves the run's record alone. With `isStaged`, staging has added the signal's write. */
function messageWrites(change: RunChange, isStaged: boolean): Operation[] {
  switch (change.do) {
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
