import { prefixRange } from '../../core/base/bytes.ts'
import type { LeaseParts } from '../../core/block/store-parts.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { CallOptions, KeyValue } from '../../core/contracts/store.ts'
import { putJson, writtenAt } from '../../core/block/key-operations.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import { releaseQuietly } from '../../core/leases/release-quietly.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { LeasedWorker, nonceOf, revisionOfMark } from './leased-worker.ts'
import type { Tenure, TenureRequest, TenureSource } from './tenure.ts'
import { decodeHistory, decodeMark, maxHolders, type WorkerKeys, workerOfKey } from './worker-records.ts'

export interface LeasedWorkersOptions extends LeaseParts {
  readonly keys: WorkerKeys
  readonly datacentre: number
  /** The number of worker IDs in the layout. */
  readonly workers: number
  readonly ttlMs: number
  readonly label: string
}

/** How many worker IDs a claim tries, if other processes keep taking them first. */
const maxTries = 64

interface Candidate {
  readonly worker: number
  readonly mark: KeyValue | undefined
  readonly until: number
}

/**
 * Claims a free Snowflake worker ID of one datacentre from the store, on a lease. Each ID has a high-water "mark":
 * all timestamps used with it are below the mark's `until`, so a new holder starts there. See `LeasedWorker`.
 */
export class LeasedWorkers implements TenureSource {
  readonly #options: LeasedWorkersOptions

  constructor(options: LeasedWorkersOptions) {
    this.#options = options
  }

  /** Rejects with `overloaded` if all are held, or `unavailable` if all free ones were used beyond `now + lateMs`. */
  async claim(request: TenureRequest, options?: CallOptions): Promise<Tenure> {
    const lease = await this.#options.keeper.keep(this.#options.ttlMs, options)
    try {
      for (let tries = 0; tries < maxTries; tries++) {
        const candidate = this.#choose(await this.#freeWorkers(options), request)
        const tenure = await this.#tryClaim(lease, candidate, request, options)
        if (tenure !== undefined) return tenure
      }
      throw this.#noneFree()
    } catch (error) {
      await releaseQuietly(this.#options.world, lease)
      throw error
    }
  }

  async close(): Promise<void> {}

  async #freeWorkers(options?: CallOptions): Promise<readonly Candidate[]> {
    const { store, keys, datacentre, workers } = this.#options
    const read = async (prefix: string, keysOnly: boolean): Promise<ReadonlyMap<number, KeyValue>> => {
      const { kvs } = await readWholeRange(store, { ...prefixRange(prefix), keysOnly }, options)
      return new Map(kvs.map((kv) => [workerOfKey(kv.key), kv]))
    }
    const held = await read(keys.heldPrefix(datacentre), true)
    const marks = await read(keys.markPrefix(datacentre), false)
    const free: Candidate[] = []
    for (let worker = 0; worker < workers; worker++) {
      if (held.has(worker)) continue
      const mark = marks.get(worker)
      free.push({ worker, mark, until: mark === undefined ? 0 : decodeMark(mark).until })
    }
    return free
  }

  /** Picks a worker ID whose used timestamps are all past, or else the one that becomes usable first. */
  #choose(free: readonly Candidate[], { now, lateMs }: TenureRequest): Candidate {
    const ready = free.filter(({ until }) => until <= now)
    // The choice is random, so that processes that start together rarely collide.
    if (ready.length > 0) return ready[this.#options.world.random.integer(0, ready.length - 1)] as Candidate
    const first = free.toSorted((a, b) => a.until - b.until)[0]
    if (first === undefined) throw this.#noneFree()
    if (first.until - now <= lateMs) return first
    throw refusal(
      'unavailable',
      `the clock is at least ${first.until - now} ms behind the last use of every free worker id; correct the clock, or ` +
        'wait for it to catch up',
      { cause: 'clock-back', backMs: first.until - now },
    )
  }

  #noneFree(): AlthingError {
    const { workers, datacentre, ttlMs } = this.#options
    return refusal(
      'overloaded',
      `all ${workers} worker ids of datacentre ${datacentre} are in use; close a generator, or wait ${ttlMs} ms for a crashed one to expire`,
      { workers, datacentre, ttlMs },
    )
  }

  /** Returns `undefined` if another process took the worker ID first. */
  async #tryClaim(
    lease: KeptLease,
    candidate: Candidate,
    { now, after, reserveMs }: TenureRequest,
    options?: CallOptions,
  ): Promise<Tenure | undefined> {
    const { store, keys, datacentre, label, world } = this.#options
    const { worker, mark } = candidate
    const from = Math.max(now, after + 1, candidate.until)
    const window = { from, until: from + reserveMs }
    const heldKey = keys.held(datacentre, worker)
    const markKey = keys.mark(datacentre, worker)
    const historyKey = keys.history(datacentre, worker)
    const historyKv = (await store.range({ key: historyKey }, options)).kvs[0]
    const nonce = nonceOf(world)
    const history = decodeHistory(historyKv).map((tenure) => ({
      ...tenure,
      until: tenure.until ?? candidate.until,
    }))
    const { succeeded } = await store.txn(
      {
        compare: [
          { target: 'createRevision', key: heldKey, op: '=', value: 0 },
          writtenAt(markKey, mark?.modRevision ?? 0),
          writtenAt(historyKey, historyKv?.modRevision ?? 0),
        ],
        then: [
          putJson(heldKey, [{ label, from }], lease.id),
          putJson(markKey, { until: window.until, token: 0, nonce }),
          putJson(historyKey, [...history, { label, from }].slice(-maxHolders)),
        ],
      },
      options,
    )
    if (!succeeded) return undefined
    const token = await revisionOfMark(store, markKey, nonce, options)
    return token === undefined
      ? undefined
      : new LeasedWorker({ store, world, lease, worker, window, token, heldKey, markKey })
  }
}
