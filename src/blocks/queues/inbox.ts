// A user's transaction cannot run a queue command. It puts the job under `inbox/`, and any process moves it in.
import { textFromBytes } from '../../core/base/bytes.ts'
import { grouped } from '../../core/base/grouped.ts'
import { deleteKey, isAbsent, writtenAt } from '../../core/block/key-operations.ts'
import { byCreation, readWholeRange } from '../../core/block/range-pages.ts'
import type { QueueStatus, StoredJob } from '../../core/contracts/job-store.ts'
import type {
  CallOptions,
  Compare,
  KeyValue,
  Operation,
  RangeReply,
  RangeRequest,
  Store,
} from '../../core/contracts/store.ts'
import { inChunks } from '../../core/messages/in-chunks.ts'
import { replacing } from './dead-letter-copy.ts'
import { isLeftToWorker } from './left-to-worker.ts'
import { type Addition, additionOf } from './job-addition.ts'
import { hasEnded, isReplaceable } from './job-end.ts'
import { headerOf, type JobHeader } from './job-record.ts'
import { lastSegment } from './queue-keys.ts'
import type { QueueLink } from './queue-link.ts'

export interface Writes {
  readonly compare: readonly Compare[]
  readonly then: readonly Operation[]
}

interface Entry {
  readonly id: string
  readonly kv: KeyValue
  readonly header: JobHeader
}

const maxPage = 1_000
const maxReads = 64
export const maxStepBytes = 256 * 1024

/** For a transaction of the store. With an id that the caller chose, it fails where `add` would add nothing. */
export async function inboxWrites(link: QueueLink, { job }: Addition): Promise<Writes> {
  const key = link.keys.of('inbox', job.id)
  const compare = job.uniqueForMs === undefined ? [] : await isIdFree(link, job.id)
  return { compare, then: [{ op: 'put', key, value: Buffer.from(job.body) }] }
}

async function isIdFree(link: QueueLink, id: string): Promise<Compare[]> {
  return [isAbsent(link.keys.of('inbox', id)), await hasNoJob(link, id)]
}

/** No comparison says "this job has still ended". A key under `reuse/` stands in: whatever revives the id deletes it. */
async function hasNoJob(link: QueueLink, id: string): Promise<Compare> {
  const isUnknown = isAbsent(link.keys.jobKey(id))
  if (!(await mayReplace(link, await link.get(id)))) return isUnknown
  const key = link.keys.of('reuse', id)
  const { revision, replies } = await link.store.txn({
    compare: [isAbsent(key)],
    then: [{ op: 'put', key, value: new Uint8Array() }],
    else: [{ op: 'range', key }],
  })
  const known = replies[0]?.op === 'range' ? replies[0].kvs[0] : undefined
  return (await mayReplace(link, await link.get(id)))
    ? writtenAt(key, known?.modRevision ?? revision)
    : isUnknown
}

async function mayReplace(link: QueueLink, job: StoredJob | undefined): Promise<boolean> {
  if (job === undefined || !hasEnded(job)) return false
  return job.state === 'dead' || isReplaceable(job, (await link.status()).nowMs)
}

/** Moves in, in commit order, all jobs that were committed before the call. */
export async function emptyInbox(link: QueueLink, call: CallOptions = {}): Promise<void> {
  const { store, keys } = link
  const range = keys.range('inbox')
  const [first, restricted] = await readRanges(
    store,
    [
      { ...range, limit: maxPage, skipCount: true },
      { ...keys.range('jobs'), countOnly: true },
    ],
    call,
  )
  if (first?.more === false && restricted?.count === 0)
    return await moveAll(link, byCreation(first.kvs), call)
  const { kvs } = await readWholeRange(store, { ...range, keysOnly: true }, call)
  await catchUp(link, call)
  await moveListed(link, kvs, call)
}

/** Moves in the jobs that were committed before this revision. Resolves with the revision of the next. */
export async function moveInboxBefore(link: QueueLink, revision: number): Promise<number> {
  const { kvs } = await readWholeRange(link.store, { ...link.keys.range('inbox'), keysOnly: true })
  await moveListed(
    link,
    kvs.filter((kv) => kv.createRevision < revision),
    {},
  )
  return byCreation(kvs).find((kv) => kv.createRevision >= revision)?.createRevision ?? Infinity
}

async function moveListed(link: QueueLink, kvs: readonly KeyValue[], call: CallOptions): Promise<void> {
  const commits = [...grouped(byCreation(kvs), (kv) => kv.createRevision).values()]
  for (const some of inChunks(commits, ({ length }) => length, { bytesMax: maxReads }))
    await moveAll(link, await readAgain(link, some.flat(), call), call)
}

/** Those that are still there. */
async function readAgain(
  { store }: QueueLink,
  kvs: readonly KeyValue[],
  call: CallOptions,
): Promise<KeyValue[]> {
  const replies = await Promise.all(kvs.map(({ key }) => store.range({ key }, call)))
  return replies.flatMap((reply, i) => reply.kvs.filter((kv) => kv.createRevision === kvs[i]?.createRevision))
}

async function moveAll(link: QueueLink, kvs: readonly KeyValue[], call: CallOptions): Promise<void> {
  const entries = parentsFirst(
    kvs.map((kv) => ({ id: lastSegment(kv.key), kv, header: headerOf<JobHeader>(kv.value) })),
  )
  const watchedFrom = entries.some(({ header }) => header.delayMs !== undefined)
    ? await firstJoin(link, call)
    : Infinity
  for (const chunk of inChunks(entries, ({ kv }) => kv.value.length, {
    maxCount: link.maxStepJobs,
    bytesMax: maxStepBytes,
  })) {
    if (await move(link, chunk, watchedFrom, call)) continue
    // Another process was faster, or one of the ids is taken.
    for (const kv of await readAgain(
      link,
      chunk.map((entry) => entry.kv),
      call,
    )) {
      const entry = { id: lastSegment(kv.key), kv, header: headerOf<JobHeader>(kv.value) }
      if (!(await move(link, [entry], watchedFrom, call, true)))
        await link.store.txn(
          { compare: [writtenAt(kv.key, kv.modRevision)], then: [deleteKey(kv.key)] },
          call,
        )
    }
  }
}

/** The revision since which a worker has moved jobs in as they came. */
async function firstJoin({ store, keys }: QueueLink, call: CallOptions): Promise<number> {
  const { kvs } = await store.range({ ...keys.range('members'), keysOnly: true }, call)
  return byCreation(kvs)[0]?.createRevision ?? Infinity
}

async function move(
  link: QueueLink,
  entries: readonly Entry[],
  watchedFrom: number,
  { signal, timeoutMs }: CallOptions,
  mayReplace = false,
): Promise<boolean> {
  const { keys, queue, world } = link
  const then = entries.map(({ kv }) => deleteKey(kv.key))
  const added = entries.map(({ id, kv, header }) => {
    const addition = additionOf(
      keys,
      id,
      textFromBytes(kv.value),
      world.clock.wallMs(),
      kv.createRevision > watchedFrom,
      header,
    )
    then.push(...addition.then)
    if (header.uniqueUntilMs !== undefined) then.push(deleteKey(keys.of('reuse', id)))
    return addition.job
  })
  const jobs = mayReplace
    ? (await Promise.all(added.map((job) => replacing(link, job, { signal, timeoutMs })))).flat()
    : added
  const compare = entries.map(({ kv }) => writtenAt(kv.key, kv.modRevision))
  const outcome = await link.run(
    { commands: [{ queue, type: 'add', jobs }], txn: { compare, then } },
    { signal, timeoutMs },
  )
  return outcome.refused === undefined
}

/** Within one commit jobs go by id, but each behind those that it waits for. */
function parentsFirst(entries: readonly Entry[]): Entry[] {
  const left = new Map(entries.map((entry) => [entry.id, entry]))
  const sorted: Entry[] = []
  const place = (entry: Entry): void => {
    if (!left.delete(entry.id)) return
    for (const id of entry.header.after ?? []) {
      const parent = left.get(id)
      if (parent?.kv.createRevision === entry.kv.createRevision) place(parent)
    }
    sorted.push(entry)
  }
  for (const entry of entries) place(entry)
  return sorted
}

/** Moves in the jobs of restricted roles, if the caller may and the store has room. Counts the jobs still outside. */
export async function catchUp(link: QueueLink, call?: CallOptions): Promise<number> {
  const { store, keys, jobs, queue } = link
  const ranges = [keys.range('inbox'), keys.range('jobs')].map((range) => ({ ...range, countOnly: true }))
  const [inbox = 0, restricted = 0] = (await readRanges(store, ranges, call)).map(({ count }) => count)
  try {
    if (restricted > 0) await jobs.migrate(queue, call)
    return inbox
  } catch (error) {
    if (!isLeftToWorker(error)) throw error
    return inbox + restricted
  }
}

/** Reads all ranges at one revision. */
export async function readRanges(
  store: Store,
  requests: readonly RangeRequest[],
  call?: CallOptions,
): Promise<Omit<RangeReply, 'revision'>[]> {
  const { replies } = await store.txn(
    { then: requests.map((request) => ({ op: 'range', ...request })) },
    call,
  )
  return replies.filter((reply) => reply.op === 'range')
}

export function openJobsIn({ counts }: QueueStatus): number {
  return counts.waiting + counts.delayed + counts.blocked + counts.active
}

/** Jobs that have not ended. One that is being moved in may count twice. */
export async function queueLength(link: QueueLink, call?: CallOptions): Promise<number> {
  return (await catchUp(link, call)) + openJobsIn(await link.status(call))
}

/** Exact, also where the end of each job adds the next through the inbox. */
export async function isEmpty(link: QueueLink, call?: CallOptions): Promise<boolean> {
  const before = await link.status(call)
  if (openJobsIn(before) > 0 || (await catchUp(link, call)) > 0) return false
  const after = await link.status(call)
  return openJobsIn(after) === 0 && after.totals.added === before.totals.added
}
