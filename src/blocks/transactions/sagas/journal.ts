import type { KeyValue, Operation, Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { type Fence, fenceCompare, fencedTxn, staleToken } from '../../../core/block/fencing.ts'
import { untilRoom } from '../../../core/block/insist.ts'
import {
  deleteKey,
  isAbsent,
  isPresent,
  putJson,
  readKeys,
  recordIn,
  writtenAt,
} from '../../../core/block/key-operations.ts'
import type { SharedReads } from '../../../core/block/shared-reads.ts'
import type { Delivery } from '../../queues/delivery.ts'
import type { SharedWrites } from '../../../core/block/shared-writes.ts'
import { endedSagas, keys, mayBeCancelled, type SagaRecord, signalsIn, type Wake } from './saga-record.ts'

export interface JournalParts {
  readonly store: Store
  readonly world: World
  readonly reads: SharedReads
  readonly writes: SharedWrites
  readonly wake: Wake
  cancelJob(queue: string, id: string): Promise<unknown>
}

/** The record of one saga while one job drives it. Every write is fenced by that job; after one has failed, all later ones do. */
export class Journal {
  readonly record: SagaRecord
  readonly job: Delivery<string>
  readonly #parts: JournalParts
  readonly #path: string
  #revision: number
  /** As the store has it. */
  #mayBeCancelled: boolean
  #writing: Promise<void> = Promise.resolve()
  #next: Promise<void> | undefined

  /** `undefined`: the saga has ended. */
  static async open(parts: JournalParts, job: Delivery<string>): Promise<Journal | undefined> {
    const [kv, cancel] = await parts.reads.read([keys.open + job.data, keys.cancels + job.data])
    if (kv === undefined) return undefined
    const journal = new Journal(parts, job, kv)
    if (cancel !== undefined) journal.#cancel(cancel)
    return journal
  }

  private constructor(parts: JournalParts, job: Delivery<string>, kv: KeyValue) {
    this.#parts = parts
    this.job = job
    this.#path = job.data
    this.record = recordIn(kv)
    this.#revision = kv.modRevision
    this.#mayBeCancelled = mayBeCancelled(this.record)
  }

  /** From now on the saga is undone. The first reason stays. */
  turnBack(reason: string): void {
    if (this.record.state !== 'running') return
    Object.assign(this.record, { state: 'compensating', error: reason, isFinal: false })
  }

  /** Stores the record. Callers share a write that has not begun. Afterwards the saga may turn out to be cancelled. */
  save(): Promise<void> {
    this.#next ??= this.#inTurn(() => {
      this.#next = undefined
      return [putJson(keys.open + this.#path, this.record)]
    })
    return this.#next
  }

  /** Leaves the saga to a later job: at this wall time, or in another service's queue. */
  async suspend(dueMs: number, queue = this.record.queue): Promise<void> {
    const { wake, world } = this.#parts
    const job =
      dueMs === Infinity
        ? undefined
        : await wake(queue, this.#path, Math.max(0, dueMs - world.clock.wallMs()))
    await this.#inTurn(() => [
      putJson(keys.open + this.#path, { ...this.record, queue, timer: job?.id }),
      ...(job?.then ?? []),
    ])
    await this.#cancelTimer()
  }

  async end(state: 'completed' | 'aborted', result?: string): Promise<void> {
    const { store, world } = this.#parts
    const { record } = this
    const path = this.#path
    const locks = record.locks === undefined ? [] : await readKeys(store, record.locks)
    const held = locks.flatMap((kv) => (kv !== undefined && recordIn(kv) === path ? [kv.key] : []))
    await this.#inTurn(() => [
      ...[keys.open + path, keys.cancels + path, keys.signals + path, ...held].map(deleteKey),
      ...endedSagas.put(path, { ...record, state, result }, world.clock.wallMs() + record.keepMs),
    ])
    await this.#cancelTimer()
  }

  async signals(): Promise<ReadonlyMap<string, string>> {
    return signalsIn((await this.#parts.reads.read([keys.signals + this.#path]))[0])
  }

  /** Rejects while another saga holds the lock. */
  async lock(key: string): Promise<Fence> {
    const request = {
      compare: [isAbsent(key), isPresent(keys.open + this.#path)],
      then: [putJson(key, this.#path)],
      else: [{ op: 'range', key } as const],
    }
    const { revision, replies } = await fencedTxn(this.#parts.store, this.job.fence, request)
    if (replies[0]?.op !== 'range') return { key, token: revision }
    const [kv] = replies[0].kvs
    if (kv !== undefined && recordIn(kv) === this.#path) return { key, token: kv.createRevision }
    throw new Error(`it is held by ${decodeURIComponent(kv === undefined ? 'nobody' : recordIn(kv))}`)
  }

  /** A timer that survives a crash here only makes a worker look at the record once more. */
  async #cancelTimer(): Promise<void> {
    const { timer, queue } = this.record
    if (timer !== undefined && timer !== this.job.id)
      await this.#parts.cancelJob(queue, timer).catch(() => {})
  }

  #inTurn(operations: () => readonly Operation[]): Promise<void> {
    this.#writing = this.#writing.then(() => this.#write(operations()))
    return this.#writing
  }

  async #write(then: readonly Operation[]): Promise<void> {
    const { store, world, writes } = this.#parts
    const [key, cancelKey] = [keys.open + this.#path, keys.cancels + this.#path]
    const staysOpen = mayBeCancelled(this.record)
    const compare = [
      fenceCompare(this.job.fence),
      writtenAt(key, this.#revision),
      ...(this.#mayBeCancelled ? [isAbsent(cancelKey)] : []),
    ]
    const revision = await untilRoom(world, this.job.signal, () => writes.write({ compare, then }))
    if (revision !== undefined) {
      this.#revision = revision
      this.#mayBeCancelled = staysOpen
      return
    }
    const [cancel] = this.#mayBeCancelled ? await readKeys(store, [cancelKey]) : []
    if (cancel === undefined) throw staleToken(this.job.fence)
    // Results so far are kept for the compensations. The cancellation has added a job of its own, which goes on from here.
    this.#cancel(cancel)
    await this.#write([putJson(key, this.record)])
  }

  #cancel(cancel: KeyValue): void {
    this.#mayBeCancelled = false
    this.turnBack(recordIn(cancel))
  }
}
