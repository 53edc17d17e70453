import { durationArgument } from '../../core/contracts/duration-argument.ts'
import type { ByteString } from '../../core/base/bytes.ts'
import type { Duration } from '../../core/base/duration.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { CallOptions, Compare, KeyValue, Operation, Store } from '../../core/contracts/store.ts'
import { type CronTimes, cronTimes, intervalTimes } from '../cron/cron-times.ts'
import { writtenAt } from '../../core/block/key-operations.ts'
import { nameOfSegment } from '../../core/block/names.ts'
import { compareAndWrite } from '../../core/block/compare-and-write.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { bodyOf, encodeRecord, headerOf, type JobHeader } from './job-record.ts'
import type { QueueKeys } from './queue-keys.ts'

/** When a job comes again: at the times of a cron expression, or after so long each time. */
export interface RepeatOption {
  /** `'0 3 * * *'`: each night at three. */
  readonly cron?: string
  /** Of the expression. Default UTC. */
  readonly timeZone?: string
  readonly every?: Duration
}

export interface RepeatedJob {
  readonly id: string
  readonly cron?: string | undefined
  readonly timeZone?: string | undefined
  readonly everyMs?: number | undefined
  readonly nextAtMs: number
}

/** Stored in `repeats/ID`, before the payload. */
interface RepeatHeader {
  readonly cron?: string | undefined
  readonly timeZone?: string | undefined
  readonly everyMs?: number | undefined
  /** The last time for which a job was added, or when it was set up. */
  readonly lastMs: number
  readonly job: JobHeader
}

interface KnownRepeat {
  readonly kv: KeyValue
  readonly times: CronTimes
  readonly nextMs: number
}

export interface DueRepeat {
  readonly compare: readonly Compare[]
  readonly then: readonly Operation[]
}

/** Throws `invalid-argument`. Set up again with the same times, a job that was due meanwhile still comes. */
export async function setRepeat(
  store: Store,
  key: ByteString,
  option: RepeatOption,
  job: JobHeader,
  body: string,
  options?: CallOptions,
): Promise<void> {
  const times = repeatTimes(option)
  const replace = (known: KeyValue | undefined) => {
    const before = known && headerOf<RepeatHeader>(known.value)
    const isSame =
      before?.cron === times.cron && before?.timeZone === times.timeZone && before?.everyMs === times.everyMs
    const header: RepeatHeader = { ...times, lastMs: isSame && before ? before.lastMs : job.atMs, job }
    return { write: { op: 'put', key, value: encodeRecord(header, body) }, result: undefined } as const
  }
  await compareAndWrite(store, key, replace, options)
}

function repeatTimes({ cron, timeZone, every }: RepeatOption): Omit<RepeatHeader, 'lastMs' | 'job'> {
  if ((cron === undefined) === (every === undefined))
    throw invalidArgument('cron', cron, 'given, or `every`, and not both')
  const everyMs = every === undefined ? undefined : Math.round(durationArgument('every', every))
  if (everyMs !== undefined && everyMs < 1) throw invalidArgument('every', every, "at least '1ms'")
  if (cron !== undefined) cronTimes(cron, timeZone ?? 'UTC')
  return { cron, timeZone, everyMs }
}

/** The repeated jobs as the dispatcher knows them: which are due, and what adds them. */
export class Repeats {
  readonly #keys: QueueKeys
  readonly #known = new Map<string, KnownRepeat>()

  constructor(keys: QueueKeys) {
    this.#keys = keys
  }

  /** By the wall clock. */
  get nextMs(): number {
    let nextMs = Infinity
    for (const known of this.#known.values()) nextMs = Math.min(nextMs, known.nextMs)
    return nextMs
  }

  set(id: string, kv: KeyValue): void {
    const header = headerOf<RepeatHeader>(kv.value)
    const times = timesOf(header)
    this.#known.set(id, { kv, times, nextMs: times.next(header.lastMs) })
  }

  remove(id: string): void {
    this.#known.delete(id)
  }

  /** Of times that were missed, the newest counts. Each comes once: what it adds is written only if nobody has done so before. */
  *due(nowMs: number): Generator<DueRepeat> {
    for (const [id, { kv, times, nextMs }] of this.#known) {
      if (nextMs > nowMs) continue
      const header = headerOf<RepeatHeader>(kv.value)
      const [atMs = nextMs] = times.between(header.lastMs, nowMs, 1)
      this.#known.set(id, { kv, times, nextMs: times.next(atMs) })
      const body = bodyOf(kv.value)
      const job = encodeRecord({ ...header.job, atMs: nowMs }, body)
      yield {
        compare: [writtenAt(kv.key, kv.modRevision)],
        then: [
          { op: 'put', key: this.#jobKey(id, atMs), value: job },
          { op: 'put', key: kv.key, value: encodeRecord({ ...header, lastMs: atMs }, body) },
        ],
      }
    }
  }

  #jobKey(id: string, atMs: number): ByteString {
    return this.#keys.of('jobs', id + encodeURIComponent(`@${atMs}`))
  }
}

export async function listRepeats(
  store: Store,
  keys: QueueKeys,
  options?: CallOptions,
): Promise<readonly RepeatedJob[]> {
  const { kvs } = await readWholeRange(store, keys.range('repeats'), options)
  return kvs.map(({ key, value }) => {
    const header = headerOf<RepeatHeader>(value)
    const { cron, timeZone, everyMs, lastMs } = header
    const id = nameOfSegment(keys.partsOf(key)[1] as string)
    return { id, cron, timeZone, everyMs, nextAtMs: timesOf(header).next(lastMs) }
  })
}

function timesOf({ cron, timeZone = 'UTC', everyMs = 0 }: RepeatHeader): CronTimes {
  return cron === undefined ? intervalTimes(everyMs) : cronTimes(cron, timeZone)
}
