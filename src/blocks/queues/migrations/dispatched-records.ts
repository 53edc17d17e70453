/**
 * Reads a queue as release 0.1 stored it, where one worker dispatched the jobs:
 *
 *     jobs/ID            the job as it was added, until it ends
 *     tries/ID           its attempts, and when the next is due
 *     active/WORKER/ID   its assignment
 *     done/ID  dead/ID   how it ended
 *     workers/WORKER     on the worker's lease
 *     dispatcher         on the lease of the worker that assigns jobs
 *     paused  figures  rates/KEY
 *
 * Releases 0.2 to 0.7 shared such a queue with running processes of 0.1. So they may have left more:
 *
 *     jobs/ID  done/ID  dead/ID   with `isMoved`: only a copy of a job that has moved
 *     upgrade/ID                  the job is here, and a stand-in keeps its place among those that have moved
 */
import { prefixRange, textFromBytes } from '../../../core/base/bytes.ts'
import { deleteKey, recordIn, writtenAt } from '../../../core/block/key-operations.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { SharedReads } from '../../../core/block/shared-reads.ts'
import type { StoredJob } from '../../../core/contracts/job-store.ts'
import type { Compare, KeyValue, Operation } from '../../../core/contracts/store.ts'
import { bodyOf, headerIn, headerOf, type JobFailure, jsonIn, noteText } from '../job-record.ts'
import { type QueueKeys } from '../queue-keys.ts'
import type { QueueLink } from '../queue-link.ts'
import { lastSegment } from '../../../core/block/names.ts'

/** The records of one job id. */
export interface OldEntry {
  readonly id: string
  readonly open: KeyValue | undefined
  readonly tries: KeyValue | undefined
  readonly dead: KeyValue | undefined
  readonly done: KeyValue | undefined
  readonly standIn: KeyValue | undefined
  readonly assignment: KeyValue | undefined
}

interface EndHeader extends JobFailure {
  /** Absent if the job is dead. */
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

/** Lists the keys of one kind of record, without their values. */
export async function keysOfKind({ store, keys }: QueueLink, kind: string): Promise<readonly KeyValue[]> {
  return (await readWholeRange(store, { ...prefixRange(`${keys.prefix}${kind}/`), keysOnly: true })).kvs
}

export async function readEntries(link: QueueLink, ids: readonly string[]): Promise<OldEntry[]> {
  const { store, world, keys } = link
  const { kvs } = await readWholeRange(store, prefixRange(`${keys.prefix}active/`))
  const assignments = new Map(kvs.map((kv) => [lastSegment(kv.key), kv]))
  const reads = new SharedReads(store, world)
  const entryOf = async (id: string): Promise<OldEntry> => {
    const [open, tries, dead, done, standIn] = await reads.read(
      ['jobs', 'tries', 'dead', 'done', 'upgrade'].map((kind) => `${keys.prefix}${kind}/${id}`),
    )
    return { id, open, tries, dead, done, standIn, assignment: assignments.get(id) }
  }
  return await Promise.all(ids.map(entryOf))
}

/** Conditions that hold only while the entry is unchanged. */
export function isUnchanged({ prefix }: QueueKeys, entry: OldEntry): Compare[] {
  const { id, open, tries, dead, done, standIn } = entry
  const detail = open === undefined ? (dead ?? done) : tries
  return [
    writtenAt(`${prefix}jobs/${id}`, open?.modRevision ?? 0),
    writtenAt(`${prefix}upgrade/${id}`, standIn?.modRevision ?? 0),
    ...(detail === undefined ? [] : [writtenAt(detail.key, detail.modRevision)]),
  ]
}

export function deletionsOf({ open, tries, dead, done, standIn, assignment }: OldEntry): Operation[] {
  return [open, tries, dead, done, standIn, assignment].flatMap((kv) => (kv ? deleteKey(kv.key) : []))
}

/** Whether the job has moved, so that the entry is only a copy. */
export function isCopy({ open, dead, done }: OldEntry): boolean {
  const record = open ?? dead ?? done
  return record !== undefined && headerOf<{ isMoved?: true }>(record.value).isMoved === true
}

/** Converts the entry to a job of the current job store. */
export function jobOf(entry: OldEntry, nowMs: number): StoredJob | undefined {
  const { id, open, tries, assignment } = entry
  const kv = open ?? entry.dead ?? entry.done
  if (kv === undefined) return undefined
  const base = { id, version: kv.modRevision, order: kv.createRevision, worker: '', delivery: 0 }
  if (open === undefined) return { ...base, ...endIn(kv.value) }
  const tried = tries && headerOf<Tries>(tries.value)
  const running = assignment && recordIn<{ attempt: number }>(assignment)
  const job = {
    ...base,
    ...addedAs(open.value),
    note: noteText({ failure: tried?.last, losses: tried?.losses }),
    attempts: running?.attempt ?? tried?.attempts ?? 0,
    atMs: 0,
  }
  if (assignment !== undefined)
    return { ...job, state: 'active', worker: assignment.key.split('/').at(-2) as string }
  const dueMs = Math.ceil(Math.max(tried?.notBeforeMs ?? 0, headerIn(job.body).notBeforeMs ?? 0))
  return dueMs > nowMs ? { ...job, state: 'delayed', atMs: dueMs } : { ...job, state: 'waiting' }
}

function endIn(record: Uint8Array): Omit<StoredJob, 'id' | 'version' | 'order' | 'worker' | 'delivery'> {
  const header = headerOf<EndHeader>(record)
  const { status, attempts = 1, uniqueUntilMs = 0, reason, message, stack, worker } = header
  const atMs = Math.floor(header.atMs)
  const rest = bodyOf(record)
  if (status === undefined) {
    const note = noteText({ failure: { reason, message, stack, worker } })
    return { ...addedAs(rest), state: 'dead', atMs, attempts, note }
  }
  const note = noteText({ result: jsonIn(rest) })
  return { body: '', key: '', priority: 0, uniqueUntilMs, state: status, atMs, attempts, note }
}

function addedAs(record: Uint8Array): Pick<StoredJob, 'body' | 'key' | 'priority' | 'uniqueUntilMs'> {
  const body = textFromBytes(record).trimStart()
  const { key = '', priority = 0, uniqueUntilMs = 0 } = headerIn(body)
  return { body, key: encodeURIComponent(key), priority, uniqueUntilMs }
}
