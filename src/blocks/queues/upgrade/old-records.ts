import { type KeySpan, prefixRange, textFromBytes } from '../../../core/base/bytes.ts'
import { deleteKey, putJson, recordIn, writtenAt } from '../../../core/block/key-operations.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { SharedReads } from '../../../core/block/shared-reads.ts'
import type { StoredJob } from '../../../core/contracts/job-store.ts'
import type { Compare, KeyValue, Operation } from '../../../core/contracts/store.ts'
import { hasEnded } from '../job-end.ts'
import {
  bodyOf,
  encodeRecord,
  headerIn,
  headerOf,
  type JobFailure,
  jsonIn,
  noteOf,
  noteText,
} from '../job-record.ts'
import { lastSegment } from '../queue-keys.ts'
import type { QueueLink } from '../queue-link.ts'
import { interopKey } from './layout-state.ts'
import { type JobContent, putOldEnd } from './old-end.ts'

/** The records that the 0.1.0 storage layout holds for one job id. */
export interface OldEntry {
  readonly id: string
  readonly open: KeyValue | undefined
  readonly tries: KeyValue | undefined
  readonly ended: KeyValue | undefined
  /** The placeholder record for a job that a worker of version 0.1 is still running, if there is one. */
  readonly standIn: KeyValue | undefined
  readonly assignment: KeyValue | undefined
}

interface EndHeader extends JobFailure {
  /** Absent: the job is dead. */
  readonly status?: 'completed' | 'cancelled'
  readonly atMs: number
  readonly attempts?: number
  readonly uniqueUntilMs?: number
}

interface Tries {
  readonly attempts: number
  readonly notBeforeMs: number
  readonly losses?: number
  readonly last: JobFailure
}

/** The writes of so many jobs fit into one transaction. */
export const entriesMax = 16
const raiseMax = 10_000

/**
 * A queue as version 0.1.0 stores it:
 *
 *     jobs/ID            the job as it was added, until it ends
 *     tries/ID           its attempts, and when the next is due
 *     active/WORKER/ID   its assignment
 *     done/ID  dead/ID   how it ended
 *     workers/WORKER     on the worker's lease
 *     dispatcher         on the lease of the worker that assigns jobs
 *     paused  figures  rates/KEY
 */
export class OldRecords {
  readonly link: QueueLink
  readonly #reads: SharedReads

  constructor(link: QueueLink) {
    this.link = link
    this.#reads = new SharedReads(link.store, link.world)
  }

  /** Returns the store key of a record. */
  key(path: string): string {
    return this.link.keys.prefix + path
  }

  /** Returns the key range that holds records of this kind. */
  range(kind: string): KeySpan {
    return prefixRange(this.key(`${kind}/`))
  }

  /** Reads all records of one kind. */
  async all(kind: string, keysOnly = false): Promise<readonly KeyValue[]> {
    return (await readWholeRange(this.link.store, { ...this.range(kind), keysOnly })).kvs
  }

  /** Reads the records of these jobs. */
  async read(ids: readonly string[], knownRevision = 0): Promise<OldEntry[]> {
    const { kvs, revision } = await readWholeRange(this.link.store, this.range('active'))
    const assignments = new Map(kvs.map((kv) => [lastSegment(kv.key), kv]))
    const entryOf = async (id: string): Promise<OldEntry> => {
      const keys = ['jobs', 'tries', 'dead', 'done', 'upgrade'].map((kind) => this.key(`${kind}/${id}`))
      const [open, tries, dead, done, standIn] = await this.#reads.read(keys)
      return { id, open, tries, ended: dead ?? done, standIn, assignment: assignments.get(id) }
    }
    const entries = await Promise.all(ids.map(entryOf))
    const torn = entries.filter((entry) => assignedAt(entry) > Math.max(revision, knownRevision))
    const again =
      torn.length === 0
        ? []
        : await this.read(
            torn.map(({ id }) => id),
            Math.max(...torn.map(assignedAt)),
          )
    return entries.map((entry) => again[torn.indexOf(entry)] ?? entry)
  }

  /** Returns conditions that hold only if the entry has not changed. */
  unchanged({ id, open, tries, ended }: OldEntry): Compare[] {
    const [key, other] =
      open === undefined ? [ended?.key ?? this.key(`done/${id}`), ended] : [this.key(`tries/${id}`), tries]
    return [
      writtenAt(this.key(`jobs/${id}`), open?.modRevision ?? 0),
      writtenAt(key, other?.modRevision ?? 0),
    ]
  }

  /**
   * Returns the store writes that replace a job stored by version 0.1 with `job`, or delete it if `job` is
   * `undefined`. Version 0.1 ignores `isMoved`.
   */
  replace(entry: OldEntry, job: JobContent | undefined, isMoved?: true): Operation[] {
    if (job === undefined) return inPlaceOf(entry, [])
    if (hasEnded(job)) return inPlaceOf(entry, [putOldEnd(this.link.keys, entry.id, job, isMoved)])
    const value = isMoved ? encodeRecord({ ...headerIn(job.body), isMoved }) : Buffer.from(job.body)
    return inPlaceOf(entry, [{ op: 'put', key: this.key(`jobs/${entry.id}`), value }])
  }

  /**
   * Writes an unfinished job in the storage format of Althing 0.1.0, with its attempts and its assigned
   * worker. `nowMs` is the time on the engine's clock.
   */
  restore(entry: OldEntry, job: StoredJob, nowMs: number): Operation[] {
    const { id, state, worker, body } = job
    const { failure: last, losses } = noteOf(job)
    const attempts = job.attempts - Number(state === 'active')
    const isRetry = attempts > 0 || last !== undefined
    const delayMs = state === 'delayed' ? Math.max(0, job.atMs - nowMs) : 0
    const tries = { attempts, notBeforeMs: this.link.world.clock.wallMs() + delayMs, delayMs, losses, last }
    const puts: Operation[] = [{ op: 'put', key: this.key(`jobs/${id}`), value: Buffer.from(body) }]
    if (isRetry) puts.push({ op: 'put', key: this.key(`tries/${id}`), value: encodeRecord(tries) })
    if (state === 'active')
      puts.push(putJson(this.key(`active/${worker}/${id}`), { attempt: job.attempts, isRetry }))
    return inPlaceOf({ ...entry, standIn: undefined }, puts)
  }

  /**
   * Advances the store's revision up to a job's fencing token. Workers of Althing 0.1.0 use revisions as
   * tokens, whereas tokens on PostgreSQL and Redis can be higher. Returns false if the gap is too large to
   * close.
   */
  async raiseRevision(token: number, knownRevision: number): Promise<boolean> {
    if (token <= knownRevision) return true
    const { store, keys, world } = this.link
    const key = interopKey(keys)
    let { revision } = await store.range({ key })
    if (token - revision > raiseMax) return false
    while (revision < token) {
      const writes = Array.from({ length: Math.min(token - revision, 100) }, () =>
        store.txn({ then: [putJson(key, world.clock.wallMs())] }),
      )
      revision = Math.max(...(await Promise.all(writes)).map((reply) => reply.revision))
    }
    return true
  }
}

/** These keys are written together with an assignment, or with its end. */
function assignedAt({ standIn, tries }: OldEntry): number {
  return Math.max(standIn?.modRevision ?? 0, tries?.modRevision ?? 0)
}

function inPlaceOf({ open, tries, ended, standIn }: OldEntry, puts: readonly Operation[]): Operation[] {
  const known = [open, tries, ended, standIn].flatMap((kv) => kv?.key ?? [])
  return [...known.filter((key) => puts.every((put) => put.key !== key)).map(deleteKey), ...puts]
}

/** The new layout has the job, and the entry is only a copy for old producers. */
export function isMoved({ open, ended }: OldEntry): boolean {
  const record = open ?? ended
  return record !== undefined && headerOf<{ isMoved?: true }>(record.value).isMoved === true
}

/** Splits jobs into transactions that keep their order, since the jobs of one transaction run by id. */
export function ascendingRuns<Item>(
  items: readonly Item[],
  idOf: (item: Item) => string,
  most: number,
): Item[][] {
  const runs: Item[][] = []
  for (const item of items) {
    const run = runs.at(-1)
    if (run !== undefined && run.length < most && idOf(run.at(-1) as Item) < idOf(item)) run.push(item)
    else runs.push([item])
  }
  return runs
}

export function isReplaceable(job: StoredJob, nowMs: number): boolean {
  return job.state === 'dead' || (hasEnded(job) && job.uniqueUntilMs <= nowMs)
}

export function workerOf({ key }: KeyValue): string {
  return key.split('/').at(-2) as string
}

/** The entry in the terms of the queue contract. */
export function jobOf(
  { id, open, tries, ended, assignment }: OldEntry,
  nowMs: number,
): StoredJob | undefined {
  const kv = open ?? ended
  if (kv === undefined) return undefined
  const base = { id, version: kv.modRevision, order: kv.createRevision, worker: '', delivery: 0 }
  if (open === undefined) {
    const {
      status,
      atMs,
      attempts = 1,
      uniqueUntilMs = 0,
      reason,
      message,
      stack,
      worker,
    } = headerOf<EndHeader>(kv.value)
    const rest = bodyOf(kv.value)
    const note = noteText(
      status === undefined ? { failure: { reason, message, stack, worker } } : { result: jsonIn(rest) },
    )
    const added = status === undefined ? addedAs(rest) : { body: '', key: '', priority: 0, uniqueUntilMs }
    return { ...base, ...added, state: status ?? 'dead', atMs: Math.floor(atMs), attempts, note }
  }
  const tried = tries && headerOf<Tries>(tries.value)
  const running = assignment && recordIn<{ attempt: number; progress?: unknown }>(assignment)
  const note = noteText({ failure: tried?.last, losses: tried?.losses, progress: running?.progress })
  const job = {
    ...base,
    ...addedAs(open.value),
    note,
    attempts: running?.attempt ?? tried?.attempts ?? 0,
    atMs: 0,
  }
  if (assignment !== undefined) return { ...job, state: 'active', worker: workerOf(assignment) }
  const dueMs = Math.ceil(Math.max(tried?.notBeforeMs ?? 0, headerIn(job.body).notBeforeMs ?? 0))
  return dueMs > nowMs ? { ...job, state: 'delayed', atMs: dueMs } : { ...job, state: 'waiting' }
}

function addedAs(record: Uint8Array): Pick<StoredJob, 'body' | 'key' | 'priority' | 'uniqueUntilMs'> {
  const body = textFromBytes(record).trimStart()
  const { key = '', priority = 0, uniqueUntilMs = 0 } = headerIn(body)
  return { body, key: encodeURIComponent(key), priority, uniqueUntilMs }
}
