// Moves the jobs of a real BullMQ queue that have not started into Althing. Each job is taken (hidden from BullMQ's
// workers), stored here together with a mark, and deleted in Redis. Then the mark is removed. So an interrupted
// import continues where it stopped, and no job is lost or duplicated.
import { refusal } from '../../core/contracts/errors.ts'
import { limitsOf } from '../../core/contracts/store.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import type { Althing } from '../../blocks/althing.ts'
import { lastName } from './storage/bull-keys.ts'
import type { JobsOptions } from './job-options.ts'
import type { Entry } from './storage/entry.ts'
import { newEntry } from './storage/new-job.ts'
import { QueueData } from './storage/queue-data.ts'
import { type RedisJob, RedisQueue, type Source, sources } from './redis-queue.ts'

export interface QueueImportOptions {
  /** The URL of BullMQ's Redis, such as `redis://HOST:PORT`. */
  readonly from: string
  readonly queue: string
  /** The name of the Althing queue. Default: the same as in BullMQ. */
  readonly to?: string | undefined
  /** The prefix of BullMQ's keys. Default `bull`. */
  readonly prefix?: string | undefined
  /** Changes nothing, and reports what would be moved. */
  readonly dryRun?: boolean | undefined
  /** Called with the number of jobs moved so far. */
  progressed?(jobs: number): void
}

export interface QueueImportReport {
  readonly moved: Readonly<Record<'waiting' | 'prioritized' | 'delayed', number>>
  /** The jobs left in BullMQ. `tied` ones wait in flows or schedulers. `unfit` ones, or their ids, are too large. */
  readonly left: Readonly<Record<'active' | 'completed' | 'failed' | 'schedulers' | 'tied' | 'unfit', number>>
}

/** Jobs per batch. If the import is interrupted, one batch is hidden from all workers until it is run again. */
const maxBatch = 100

const maxHeaderBytes = 64 * 1024

/** How long to wait for the lock, which a killed import holds until its lease ends. */
const waitTimeout = '1m'

/** The short names under which BullMQ stores some options. */
const shortNames: Readonly<Record<string, string>> = {
  de: 'deduplication',
  fpof: 'failParentOnFailure',
  cpof: 'continueParentOnFailure',
  idof: 'ignoreDependencyOnFailure',
  kl: 'keepLogs',
  rdof: 'removeDependencyOnFailure',
}

export async function importQueue(althing: Althing, options: QueueImportOptions): Promise<QueueImportReport> {
  const { from, queue, to = queue, prefix = 'bull', dryRun = false } = options
  const run = async (): Promise<QueueImportReport> => {
    const redis = await RedisQueue.open(from, prefix, queue)
    try {
      if (!(await redis.exists()))
        throw refusal('not-found', `there is no queue ${queue} of BullMQ in this Redis`)
      return await move(redis, new ImportTarget(althing, to, `${prefix}:${queue}`), options)
    } finally {
      redis.close()
    }
  }
  // Without the lock, one import could mistake a job that another has just moved for a new one.
  return dryRun
    ? await run()
    : await althing.locks.with(`queue-import/${to}`, { ttl: '5s', waitTimeout }, run)
}

async function move(
  redis: RedisQueue,
  target: ImportTarget,
  { dryRun = false, progressed }: QueueImportOptions,
): Promise<QueueImportReport> {
  let movedSoFar = 0
  const moveTaken = async (): Promise<void> => {
    const jobs = await redis.taken()
    await target.add(jobs)
    await redis.delete(jobs.map(({ id }) => id))
    await target.removeMarks()
    movedSoFar += jobs.length
    progressed?.(movedSoFar)
  }
  if (!dryRun) {
    // First finish the batch that an interrupted import has left.
    await target.removeMarks((await redis.taken()).map(({ id }) => id))
    await moveTaken()
  }
  const moved = { waiting: 0, prioritized: 0, delayed: 0 }
  const left = { tied: 0, unfit: 0 }
  for (const source of sources) {
    for (let skip = 0; ;) {
      const request = { source, skip, most: maxBatch, bytesMax: target.bytesMax, isDryRun: dryRun }
      const { seen, tied, unfit } = await redis.take(request)
      if (seen === 0) break
      if (!dryRun) await moveTaken()
      // Moved jobs have left the source, so only those that stay are skipped.
      skip += dryRun ? seen : tied + unfit
      left.tied += tied
      left.unfit += unfit
      moved[stateOf(source)] += seen - tied - unfit
    }
  }
  return { moved, left: { ...(await redis.rest()), ...left } }
}

function stateOf(source: Source): 'waiting' | 'prioritized' | 'delayed' {
  return source === 'prioritized' || source === 'delayed' ? source : 'waiting'
}

class ImportTarget {
  readonly #data: QueueData
  /** The BullMQ queue that the marks refer to. */
  readonly #source: string

  constructor(althing: Althing, queue: string, source: string) {
    this.#data = QueueData.of(althing, queue)
    this.#source = source
  }

  /** The size limit for a job's data, which leaves room for its options. */
  get bytesMax(): number {
    return limitsOf(this.#data.link.store.capabilities).valueBytesMax - maxHeaderBytes
  }

  /** Adds the jobs that have no mark yet, each together with its mark. */
  async add(jobs: readonly RedisJob[]): Promise<void> {
    const { editor, name } = await this.#data.ready()
    const known = await this.#marked()
    const fresh = jobs.filter(({ id }) => !known.has(id))
    // New jobs must not get the numbers of imported ones.
    const lastNumber = Math.max(0, ...fresh.map(({ id }) => (isNumber(id) ? Number(id) : 0)))
    if (lastNumber > 0) await this.#data.configure({ lastNumber })
    await editor.runAll(fresh, async (edit, part) => {
      await edit.load(part.map(({ id }) => ({ queue: name, id })))
      for (const job of part) {
        const entry = entryOf(name, job)
        edit.write(this.#markOf(job.id), true)
        if (edit.include(entry) === entry) continue
        const message = `queue ${name} already has a different job with the id ${job.id}: import into another queue`
        if (!isNumber(job.id)) throw refusal('conflict', message)
        // Both queues count from 1, so an equal number is no duplicate.
        edit.include(entryOf(name, { ...job, id: this.#data.ids.v7() }))
      }
      return []
    })
  }

  /** Removes the marks of the jobs that are gone from Redis. `stillInRedis` are the ids of the others. */
  async removeMarks(stillInRedis: readonly string[] = []): Promise<void> {
    const gone = [...(await this.#marked())].filter((id) => !stillInRedis.includes(id))
    for (let at = 0; at < gone.length; at += maxBatch)
      await this.#data.link.store.txn({
        then: gone.slice(at, at + maxBatch).map((id) => ({ op: 'delete', key: this.#markOf(id) })),
      })
  }

  async #marked(): Promise<ReadonlySet<string>> {
    const { link, keys } = this.#data
    const { kvs } = await readWholeRange(link.store, keys.range('imported', this.#source))
    return new Set(kvs.map(({ key }) => lastName(key)))
  }

  #markOf(id: string): string {
    return this.#data.keys.of('imported', this.#source, id)
  }
}

function entryOf(queue: string, { id, fields }: RedisJob): Entry {
  const { name = '', data = '{}', priority = 0, atm: attempts = 0, failedReason, althingDueMs = 0 } = fields
  const given = Object.entries(JSON.parse(fields['opts'] ?? '{}') as JobsOptions)
  const opts: JobsOptions = Object.fromEntries(given.map(([key, value]) => [shortNames[key] ?? key, value]))
  const timestamp = Number(fields['timestamp'])
  // The jobs arrive in queue order, so `lifo` must not reorder them.
  const delay = Number(althingDueMs) - timestamp
  const place = { priority: Number(priority), timestamp, delay, lifo: false }
  const entry = newEntry({ queue, id, name, data, opts: { ...opts, ...place } }, timestamp)
  entry.set({ attempts: Number(attempts) }).setBody({ opts })
  if (failedReason !== undefined) entry.note.failure = { reason: 'failed', message: failedReason }
  return entry
}

function isNumber(id: string): boolean {
  return /^[1-9]\d{0,14}$/.test(id)
}
