// A run's steps are a log. Its record holds the end of the log; the rest is in pages that are never rewritten. A
// value that is too large for a key also moves to pages, and leaves a reference. NONCE identifies the run's history.
//
//   history/NONCE/0   history/NONCE/1   ...   open/PATH      a later entry of a step replaces an earlier one
//
// A commit whose pages are mostly results also writes their "outline", history/NONCE/outline/END-FROM: a page with the
// same steps, and none of the user's values. A status reads that in their place.
import { bytesFromText, prefixRange } from '../../../../core/base/bytes.ts'
import { jsonBytes } from '../../../../core/base/json-bytes.ts'
import { sum } from '../../../../core/base/sum.ts'
import { sortable } from '../../../../core/block/expiry.ts'
import { deleteKey, putJson, readKeys, recordIn, writtenAt } from '../../../../core/block/key-operations.ts'
import { pagesIn, readWholeRange } from '../../../../core/block/range-pages.ts'
import type { CallOptions, Compare, KeyValue, Operation, Store } from '../../../../core/contracts/store.ts'
import { inChunks } from '../../../../core/messages/in-chunks.ts'
import { stepWithoutCodes, withCodes } from '../../migrations/record-codes.ts'
import { upgradeFromSteps } from '../../migrations/upgrade-run.ts'
import { resetFailures } from '../../model/lifecycle.ts'
import {
  type Attempts,
  awaitsRepair,
  type RunRecord,
  stepNonceOf,
  type StepRecord,
  unknownRun,
} from '../../model/run-record.ts'
import { isSettled, type RareState, rareStatesOf, workInFlight } from '../../model/run-states.ts'
import { isLarge } from '../../model/values.ts'
import type { RunHead, StoredRun } from '../../storage/run-store.ts'
import { endedRuns, historyPrefixOf, keys, transactionsPrefix } from './run-keys.ts'
import { asListed, decodeRecord, type StoredRecord } from './stored-record.ts'
import { joinParts, partsOf, referencedPages, referenceTo } from './value-parts.ts'
import { inRounds } from '../../../../core/base/in-rounds.ts'
import { fromFlatRun, toFlatRun } from '../../model/flat-run.ts'

export interface Page {
  readonly input?: string
  readonly steps?: readonly StepRecord[]
  /** A part of a large value. */
  readonly text?: string
}

/** Finished steps move to a page once they exceed this size. All sizes are estimates in characters. */
const maxSettled = 2 * 1024
/** Steps in flight stay in the record up to this size, so that their retries add no pages and listings show them. */
const maxUnsettled = 32 * 1024
const maxPage = 96 * 1024
const pagesPerTransaction = { maxCount: 8, bytesMax: 256 * 1024 }
const maxPageBesideRecord = 64 * 1024
/** An outline is written only if it saves its readers this much. It keeps the results of internal steps up to that size. */
const minOutlineGain = 4 * 1024
/** How many expired histories one transaction deletes. Each takes two of its operations. */
const sweptAtOnce = 60
const emptyPage = jsonBytes({})
const expiryPrefix = `${transactionsPrefix}history-expiry/`

/** The key of a record as it was last read or written. Without a revision, only its value is known. */
export type RecordKey = Pick<KeyValue, 'key' | 'value'> &
  Partial<Pick<KeyValue, 'modRevision' | 'createRevision'>>

export interface KeyedHead extends RunHead {
  readonly record: StoredRecord
  readonly kv: RecordKey
}

/** Decodes the key of an open or ended run. */
export function headIn(kv: KeyValue): KeyedHead {
  const path = kv.key.slice((kv.key.startsWith(keys.open) ? keys.open : keys.ended).length)
  return { path, record: decodeRecord(recordIn(kv)), kv }
}

export function isUnchanged(run: RunHead): Compare {
  const { key, value, modRevision } = (run as KeyedHead).kv
  return modRevision === undefined ? { target: 'value', key, op: '=', value } : writtenAt(key, modRevision)
}

/** This many of the largest records fit into one reply. */
const recordsPerReply = 12

export function inGroups<Item>(items: readonly Item[], maxCount: number): Item[][] {
  return [...inChunks(items, () => 0, { maxCount, bytesMax: Infinity })]
}

export async function readHeads(
  store: Store,
  wanted: readonly string[],
  call: CallOptions,
): Promise<(KeyedHead | undefined)[]> {
  const found = await inRounds(inGroups(wanted, recordsPerReply), (group) => readKeys(store, group, call))
  return found.flat().map((kv) => kv && headIn(kv))
}

/** Reads each run, open or ended. Both keys of a run share a read, so one that ends meanwhile is not missed. */
export async function readRuns(
  store: Store,
  paths: readonly string[],
  call: CallOptions,
): Promise<(KeyedHead | undefined)[]> {
  const wanted = inGroups(paths, recordsPerReply).map((group) =>
    group.flatMap((path) => [keys.open + path, keys.ended + path]),
  )
  const kvs = (await inRounds(wanted, (group) => readKeys(store, group, call))).flat()
  return paths.map((_, i) => kvs[2 * i] ?? kvs[2 * i + 1]).map((kv) => kv && headIn(kv))
}

/** A run with all its steps, which knows what is already stored in pages and what the next save must write. */
export class PagedRun implements StoredRun, KeyedHead {
  readonly path: string
  readonly record: StoredRecord
  /** The steps that are in the record itself, or will be. */
  readonly changed = new Set<StepRecord>()
  /** The writes of the finished pages that are not known to be stored. */
  readonly unwritten: Operation[] = []
  kv: RecordKey
  /** The states under which the index lists this run. */
  indexed: readonly RareState[]
  /** The tags under which the search lists have this run. */
  listedTags: RunRecord['tags']
  /** Every page, as it is stored. */
  readonly #pages: Uint8Array[]
  /** For each large value that is in pages, the reference that is stored in its place. */
  readonly #references = new Map<string, string>()
  #pageBytes: number
  #isInputPaged = false
  /** The number of pages that the stored record has. */
  #savedPages: number

  /** Reads the pages of a head, except those that `earlier` has in memory. Returns `undefined` if some are gone. */
  static async read(
    store: Store,
    head: KeyedHead,
    options?: CallOptions,
    earlier?: PagedRun,
  ): Promise<PagedRun | undefined> {
    const { record } = head
    const pages = record.extra?.pages ?? 0
    if (pages === 0) return new PagedRun(head)
    const known =
      earlier && stepNonceOf(earlier.record) === stepNonceOf(record) ? earlier.#pages.slice(0, pages) : []
    // The last known page is read again. It differs if the store was restored, and the run took another course.
    const last = known.pop()
    const { kvs } = await readWholeRange(store, pageRange(record, known.length, pages), options)
    if (last && kvs[0] && Buffer.compare(last, kvs[0].value) !== 0)
      return await PagedRun.read(store, head, options)
    const all = [...known, ...kvs.map(({ value }) => value)]
    return all.length === pages ? new PagedRun(head, all) : undefined
  }

  /** Like `read`, but it takes outlines in place of the pages that have one. Never save the result. */
  static async outline(store: Store, head: KeyedHead, options?: CallOptions): Promise<RunHead | undefined> {
    const { record } = head
    const count = record.extra?.pages ?? 0
    if (count === 0) return new PagedRun(head)
    const range = { key: outlineKey(record, 0), end: outlineKey(record, count + 1) }
    const pages = Array.from<Uint8Array | undefined>({ length: count })
    const gaps: { from: number; end: number }[] = []
    let position = 0
    for (const { key, value } of (await readWholeRange(store, range, options)).kvs) {
      const [end, from] = (key.split('/').at(-1) as string).split('-').map(Number) as [number, number]
      if (position < from) gaps.push({ from: position, end: from })
      pages.fill(emptyPage, from, end)[end - 1] = value
      position = end
    }
    if (position < count) gaps.push({ from: position, end: count })
    await inRounds(gaps, async ({ from, end }) => {
      const { kvs } = await readWholeRange(store, pageRange(record, from, end), options)
      for (const [at, { value }] of kvs.entries()) pages[from + at] = value
    })
    return pages.every((page) => page !== undefined) ? new PagedRun(head, pages) : undefined
  }

  constructor({ path, record: head, kv }: KeyedHead, stored: Uint8Array[] = []) {
    const pages = stored.map((value) => recordIn<Page>({ value }))
    const byName = new Map<string, StepRecord>()
    let input = head.input.text
    this.path = path
    this.kv = kv
    this.#pages = stored
    this.#savedPages = stored.length
    this.#pageBytes = stored.reduce((sum, page) => sum + page.length, 0)
    for (const page of pages.slice(0, head.extra?.retriedPages ?? 0)) page.steps?.forEach(resetFailures)
    for (const page of pages) {
      this.#isInputPaged ||= page.input !== undefined
      input = page.input ?? input
      for (const step of page.steps ?? []) byName.set(step.name, step)
    }
    for (const step of head.steps) {
      // A stored step without an index follows all the others.
      step.index ??= byName.size
      byName.set(step.name, step)
      this.changed.add(step)
    }
    const steps = [...byName.values()].sort((a, b) => a.index - b.index)
    this.record = pages.length === 0 ? { ...head, steps } : this.#wholeRecord(head, input, steps, pages)
    this.indexed = rareStatesOf(this.record)
    this.listedTags = this.record.tags
  }

  /** Resolves the references to large values, and derives the error codes and older behaviours that need all steps. */
  #wholeRecord(head: StoredRecord, input: string, steps: StepRecord[], pages: readonly Page[]): StoredRecord {
    for (const step of steps) step.result &&= this.#loaded(step.result, pages)
    const whole = Object.assign(toFlatRun(head), { input: this.#loaded(input, pages), steps })
    whole.result &&= this.#loaded(whole.result, pages)
    upgradeFromSteps(withCodes(whole))
    return fromFlatRun(whole)
  }

  /** A fresh copy of the run as it was last saved, without a read. `head` must be what that save stored. */
  copyAt(head: KeyedHead): PagedRun {
    return new PagedRun(head, this.#pages.slice(0, this.#savedPages))
  }

  get bytes(): number {
    return this.#pageBytes + this.kv.value.length
  }

  get isLong(): boolean {
    return this.record.extra?.pages !== undefined
  }

  /** Notes an operator's retry. Resetting thousands of steps would not fit a commit, so paged ones reset on read. */
  markRetried(): void {
    this.record.extra = { ...this.record.extra, retriedPages: this.record.extra?.pages }
  }

  /** A value as it is to be stored. A large one moves to pages. */
  stored(text: string): string {
    if (!isLarge(text)) return text
    if (!this.#references.has(text)) {
      const from = this.#pages.length
      for (const part of partsOf(text)) this.#addPage(part)
      this.#references.set(text, referenceTo(from, this.#pages.length))
    }
    return this.#references.get(text) as string
  }

  #loaded(stored: string, pages: readonly Page[]): string {
    const range = referencedPages(stored)
    if (range === undefined) return stored
    const parts = pages.slice(...range)
    const text = parts.map((page) => page.text).join('')
    this.#references.set(text, stored)
    return text
  }

  readonly #storedStep = (step: StepRecord): StepRecord =>
    stepWithoutCodes(
      step.result !== undefined && isLarge(step.result)
        ? { ...step, result: this.stored(step.result) }
        : step,
    )

  /** The record to store, with only the steps that are in no page. Store {@link unwritten} before it, or with it. */
  head(): StoredRecord {
    const { record } = this
    // No worker has begun the run, so it has no steps, and its input stays in the record.
    if (record.replay.checkedFrom === undefined) return { ...record }
    if (!this.#isInputPaged && record.input.text.length > maxSettled) {
      this.#isInputPaged = true
      this.#addPage({ input: this.stored(record.input.text), steps: [] })
    }
    // Settled steps leave the record first, and failing ones last, since listings show those.
    this.#moveToPages(isSettled, maxSettled)
    this.#moveToPages((step) => workInFlight(step)?.error === undefined, maxUnsettled)
    this.#moveToPages(() => true, maxPage)
    const steps = [...this.changed].map(this.#storedStep)
    return { ...record, input: this.#isInputPaged ? { ...record.input, text: '' } : record.input, steps }
  }

  /** Moves the chosen steps from the record to new pages, if together they exceed `maxSize`. */
  #moveToPages(isChosen: (step: StepRecord) => boolean, maxSize: number): void {
    let size = 0
    for (const step of this.changed) if (isChosen(step)) size += sizeOf(step)
    if (size <= maxSize) return
    const chosen = [...this.changed].filter(isChosen)
    for (const steps of inChunks(chosen, sizeOf, { bytesMax: maxPage }))
      this.#addPage({ steps: steps.map(this.#storedStep) })
    for (const step of chosen) this.changed.delete(step)
  }

  #addPage(page: Page): void {
    const value = bytesFromText(JSON.stringify(page))
    this.unwritten.push({ op: 'put', key: pageRange(this.record, this.#pages.length).key, value })
    this.#pages.push(value)
    this.record.extra = { ...this.record.extra, pages: this.#pages.length }
    this.#pageBytes += value.length
  }

  /** The outline of the pages since the last save. Only the commit that makes them final may write it. */
  outlineWrites(): Operation[] {
    const added = this.#pages.slice(this.#savedPages)
    const bytes = sum(added.map(({ length }) => length))
    if (bytes < minOutlineGain) return []
    const outlined = (step: StepRecord): StepRecord =>
      step.isInternal && (step.result ?? '').length < minOutlineGain ? step : { ...step, result: undefined }
    const value = jsonBytes({
      steps: added.flatMap((value) => recordIn<Page>({ value }).steps ?? []).map(outlined),
    })
    if (value.length > Math.min(bytes - minOutlineGain, maxPageBesideRecord)) return []
    const key = `${outlineKey(this.record, this.#pages.length)}-${this.#savedPages}`
    return [{ op: 'put', key, value }]
  }

  /** Notes that the record and all pages are stored. */
  markSaved(): void {
    this.unwritten.length = 0
    this.#savedPages = this.#pages.length
  }

  /** Removes and returns the next pages that need their own transaction: none once the rest fits beside the record. */
  takeOverflow(): Operation[] {
    const bytesOf = (page: Operation): number => (page.op === 'put' ? page.value.length : 0)
    const [first = []] = inChunks(this.unwritten, bytesOf, pagesPerTransaction)
    const fits =
      first.length === this.unwritten.length && first.every((page) => bytesOf(page) < maxPageBesideRecord)
    return fits ? [] : this.unwritten.splice(0, first.length)
  }
}

/** A run that no key holds yet, so that all its pages are still to be written. */
export function unwrittenRun(path: string, record: RunRecord): PagedRun {
  const kv = { key: keys.open + path, value: new Uint8Array() }
  return new PagedRun({ path, record: asListed(record), kv })
}

export async function readResult(
  store: Store,
  { path, record }: RunHead,
  options?: CallOptions,
): Promise<string | undefined> {
  const [from, end] = referencedPages(record.status.result) ?? []
  if (from === undefined || end === undefined) return record.status.result
  const { kvs } = await readWholeRange(store, pageRange(record, from, end), options)
  if (kvs.length < end - from) throw unknownRun(path)
  return joinParts(kvs)
}

/** Whether the run may have keys under its history prefix: pages, or the late requests of a failed run. */
export const hasHistory = (record: StoredRecord): boolean =>
  record.extra?.pages !== undefined || awaitsRepair(record)

export function deleteHistory(record: StoredRecord): Operation[] {
  return hasHistory(record) ? [deletePages(stepNonceOf(record))] : []
}

export function expireHistory(record: StoredRecord, untilMs: number): Operation[] {
  if (!hasHistory(record)) return []
  return [putJson(`${expiryPrefix}${sortable(untilMs)}/${stepNonceOf(record)}`, 0)]
}

/** Deletes the pages of the runs whose retention is over. */
export async function sweepHistories(store: Store, nowMs: number, signal: AbortSignal): Promise<void> {
  const due = { key: expiryPrefix, end: expiryPrefix + sortable(nowMs), limit: sweptAtOnce }
  for await (const kvs of pagesIn(store, due, { signal })) {
    // Their records are due too, and are deleted first, since no record may outlive its pages.
    await endedRuns.sweep(store, nowMs, signal)
    const entries = kvs.map(({ key }) => key)
    const nonces = new Set(entries.map((key) => key.slice(key.lastIndexOf('/') + 1)))
    await store.txn({ then: [...entries.map(deleteKey), ...[...nonces].map(deletePages)] }, { signal })
  }
}

function deletePages(nonce: string): Operation {
  return { op: 'delete', ...prefixRange(`${keys.history}${nonce}/`) }
}

function pageRange(record: StoredRecord, from: number, end = from): { key: string; end: string } {
  const keyOf = (page: number): string => historyPrefixOf(record) + String(page).padStart(8, '0')
  return { key: keyOf(from), end: keyOf(end) }
}

function outlineKey(record: StoredRecord, end: number): string {
  return `${historyPrefixOf(record)}outline/${String(end).padStart(8, '0')}`
}

/** Estimates a step's size as JSON. The numbers stand for the fixed fields of a step, a try and a child. */
function sizeOf(step: StepRecord): number {
  const textOf = ({ error = '', stack = '', progress = '', sealed = '' }: Attempts): number =>
    error.length + stack.length + progress.length + sealed.length
  const child = step.child === undefined ? 0 : 80 + step.child.path.length
  return (
    160 +
    step.name.length +
    (step.result?.length ?? 0) +
    160 * (step.tries?.length ?? 0) +
    (step.within?.join().length ?? 0) +
    textOf(step) +
    (step.cause === undefined ? 0 : JSON.stringify(step.cause).length) +
    (step.undo ? textOf(step.undo) : 0) +
    child
  )
}
