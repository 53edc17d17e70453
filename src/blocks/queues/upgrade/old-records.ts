import { type KeySpan, prefixRange, textFromBytes } from '../../../core/base/bytes.ts'
import { deleteKey, recordIn, writtenAt } from '../../../core/block/key-operations.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { SharedReads } from '../../../core/block/shared-reads.ts'
import type { StoredJob } from '../../../core/contracts/job-store.ts'
import type { Compare, KeyValue, Operation } from '../../../core/contracts/store.ts'
import { resultJson } from '../../../core/contracts/values.ts'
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

/** What the old layout has of one id. */
export interface OldEntry {
  readonly id: string
  readonly open: KeyValue | undefined
  readonly tries: KeyValue | undefined
  readonly ended: KeyValue | undefined
  /** Exists while the new layout keeps a place for a job that an old worker has. */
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
const resultsMs = 3_600_000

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

  key(path: string): string {
    return this.link.keys.prefix + path
  }

  range(kind: string): KeySpan {
    return prefixRange(this.key(`${kind}/`))
  }

  async all(kind: string, keysOnly = false): Promise<readonly KeyValue[]> {
    return (await readWholeRange(this.link.store, { ...this.range(kind), keysOnly })).kvs
  }

  async read(ids: readonly string[]): Promise<OldEntry[]> {
    const assignments = new Map((await this.all('active')).map((kv) => [lastSegment(kv.key), kv]))
    const entryOf = async (id: string): Promise<OldEntry> => {
      const keys = ['jobs', 'tries', 'dead', 'done', 'upgrade'].map((kind) => this.key(`${kind}/${id}`))
      const [open, tries, dead, done, standIn] = await this.#reads.read(keys)
      return { id, open, tries, ended: dead ?? done, standIn, assignment: assignments.get(id) }
    }
    return await Promise.all(ids.map(entryOf))
  }

  unchanged({ id, open, tries, ended }: OldEntry): Compare[] {
    const [key, other] =
      open === undefined ? [ended?.key ?? this.key(`done/${id}`), ended] : [this.key(`tries/${id}`), tries]
    return [
      writtenAt(this.key(`jobs/${id}`), open?.modRevision ?? 0),
      writtenAt(key, other?.modRevision ?? 0),
    ]
  }

  /** Writes that replace the entry by this job, or by nothing. Old processes ignore `isMoved`. */
  replace(
    entry: OldEntry,
    job: Pick<StoredJob, 'state' | 'body' | 'note' | 'attempts' | 'atMs' | 'uniqueUntilMs'> | undefined,
    isMoved?: true,
  ): Operation[] {
    const { id, open, tries, ended, standIn } = entry
    const known = [open, tries, ended, standIn].flatMap((kv) => kv?.key ?? [])
    if (job === undefined) return known.map(deleteKey)
    const put = (kind: string, value: Uint8Array): Operation[] => {
      const key = this.key(`${kind}/${id}`)
      return [...known.filter((each) => each !== key).map(deleteKey), { op: 'put', key, value }]
    }
    const { state, body, attempts, atMs, uniqueUntilMs } = job
    const { failure, result } = noteOf(job)
    if (state === 'dead') return put('dead', encodeRecord({ ...failure, atMs, attempts, isMoved }, body))
    if (state !== 'completed' && state !== 'cancelled')
      return put('jobs', isMoved ? encodeRecord({ ...headerIn(body), isMoved }) : Buffer.from(body))
    const header = { status: state, atMs, untilMs: atMs + resultsMs, uniqueUntilMs, isMoved }
    return put('done', encodeRecord(header, resultJson('result', result)))
  }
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
  const body = textFromBytes(record)
  const { key = '', priority = 0, uniqueUntilMs = 0 } = headerIn(body)
  return { body, key: encodeURIComponent(key), priority, uniqueUntilMs }
}
