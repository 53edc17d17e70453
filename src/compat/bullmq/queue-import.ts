import { refusal } from '../../core/contracts/errors.ts'
import { limitsOf, type Store } from '../../core/contracts/store.ts'
import { keySegment, nameOfSegment } from '../../core/block/names.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import type { Althing } from '../../blocks/althing.ts'
import { BullKeys, lastPart } from './bull-keys.ts'
import type { JobsOptions } from './job-options.ts'
import type { JobEntry, JobWriter } from './job-writer.ts'
import { QueueData } from './queue-data.ts'
import { type RedisJob, RedisQueue, type Source, sources } from './redis-queue.ts'

export interface QueueImportOptions {
  /** Of the Redis: `redis://HOST:PORT`. */
  readonly from: string
  readonly queue: string
  /** The queue here. Default: of the same name. */
  readonly to?: string | undefined
  /** What the keys of BullMQ begin with. Default `bull`. */
  readonly prefix?: string | undefined
  /** Change nothing, and tell what would be done. */
  readonly dryRun?: boolean | undefined
  /** Called with the number of jobs moved so far. */
  progressed?(jobs: number): void
}

export interface QueueImportReport {
  readonly moved: Readonly<Record<'waiting' | 'prioritized' | 'delayed', number>>
  /** Still with BullMQ. `tied`: waiting jobs of flows and schedulers. `unfit`: too large, or with an id that is too long. */
  readonly left: Readonly<Record<'active' | 'completed' | 'failed' | 'schedulers' | 'tied' | 'unfit', number>>
}

/** At a time: more would be kept from all workers for longer where the import is interrupted. */
const batchMax = 100

const headerBytesMax = 64 * 1024

/** An import that was killed has its lock until the lease ends. */
const waitTimeout = '1m'

/** As BullMQ shortens the names of options. */
const shortNames: Readonly<Record<string, string>> = {
  de: 'deduplication',
  fpof: 'failParentOnFailure',
  cpof: 'continueParentOnFailure',
  idof: 'ignoreDependencyOnFailure',
  kl: 'keepLogs',
  rdof: 'removeDependencyOnFailure',
}

/**
 * Moves the jobs of a BullMQ queue that have not begun. Each is taken out of the reach of BullMQ's workers, stored here together with a mark that it came, deleted there, and then
 * loses the mark: so an import that was interrupted goes on where it was, and no job is lost or doubled.
 */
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
  // Of two imports at a time, one could take a job for new that the other has just brought.
  return dryRun
    ? await run()
    : await althing.locks.with(`queue-import/${to}`, { ttl: '5s', waitTimeout }, run)
}

async function move(
  redis: RedisQueue,
  target: ImportTarget,
  { dryRun = false, progressed }: QueueImportOptions,
): Promise<QueueImportReport> {
  let count = 0
  const moveTaken = async (): Promise<void> => {
    const jobs = await redis.taken()
    await target.add(jobs)
    await redis.delete(jobs.map(({ id }) => id))
    await target.forget()
    count += jobs.length
    progressed?.(count)
  }
  if (!dryRun) {
    await target.forget((await redis.taken()).map(({ id }) => id))
    await moveTaken()
  }
  const moved = { waiting: 0, prioritized: 0, delayed: 0 }
  const left = { tied: 0, unfit: 0 }
  for (const source of sources) {
    for (let skip = 0; ; ) {
      const { seen, tied, unfit } = await redis.take({
        ...{ source, skip, most: batchMax, bytesMax: target.bytesMax },
        isDryRun: dryRun,
      })
      if (seen === 0) break
      if (!dryRun) await moveTaken()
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
  readonly #store: Store
  readonly #writer: JobWriter
  readonly #queue: string
  readonly #own: BullKeys
  /** Which queue of BullMQ the marks are about, as it stands in keys. */
  readonly #source: string

  constructor(althing: Althing, queue: string, source: string) {
    this.#store = althing.raw
    this.#writer = QueueData.of(althing, queue).writer
    this.#queue = queue
    this.#own = new BullKeys(queue)
    this.#source = keySegment('queue', source)
  }

  /** Of the data of a job: beside it stand its options. */
  get bytesMax(): number {
    return limitsOf(this.#store.capabilities).valueBytesMax - headerBytesMax
  }

  /** Adds those that are not here yet. */
  async add(jobs: readonly RedisJob[]): Promise<void> {
    const known = await this.#marked()
    const entries: JobEntry[] = []
    for (const job of jobs) if (!known.has(job.id)) entries.push(await this.#entryOf(job))
    const [refused] = await this.#writer.add(entries)
    if (refused === undefined) return
    const id = nameOfSegment(refused.id)
    throw refusal('conflict', `queue ${this.#queue} has another job ${id} already: import into another one`)
  }

  /** Removes the marks of jobs that BullMQ has no more; `there` are those that it still has. */
  async forget(there: readonly string[] = []): Promise<void> {
    const old = [...(await this.#marked())].filter((id) => !there.includes(id))
    if (old.length === 0) return
    for (let at = 0; at < old.length; at += batchMax)
      await this.#store.txn({
        then: old.slice(at, at + batchMax).map((id) => ({ op: 'delete', key: this.#markOf(id) })),
      })
  }

  async #marked(): Promise<ReadonlySet<string>> {
    const { kvs } = await readWholeRange(this.#store, {
      ...this.#own.range('imported', this.#source),
      keysOnly: true,
    })
    return new Set(kvs.map(({ key }) => nameOfSegment(lastPart(key))))
  }

  #markOf(id: string): string {
    return this.#own.of('imported', this.#source, keySegment('jobId', id))
  }

  async #entryOf({ id, fields }: RedisJob): Promise<JobEntry> {
    const { name = '', data = '{}', timestamp, priority, atm = '0', failedReason = '', althingDueMs } = fields
    const opts: JobsOptions = Object.fromEntries(
      Object.entries(JSON.parse(fields['opts'] ?? '{}') as JobsOptions).map(([key, value]) => [
        shortNames[key] ?? key,
        value,
      ]),
    )
    const notBeforeMs = althingDueMs === undefined ? undefined : Number(althingDueMs)
    const entry = await this.#writer.recordOf(
      { name, data: JSON.parse(data), opts: { ...opts, priority: Number(priority ?? 0) } },
      { id, header: { atMs: Number(timestamp), delayMs: undefined, notBeforeMs } },
    )
    const mark = { op: 'put', key: this.#markOf(id), value: new Uint8Array() } as const
    // When it is due stands in its header.
    const tried = this.#writer.tried({ id, attemptsMade: Number(atm), failedReason })
    return { ...entry, also: { compare: [], then: [mark, ...tried] } }
  }
}
