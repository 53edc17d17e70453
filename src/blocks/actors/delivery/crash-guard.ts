// A tell or timer (a "letter") that kills its host would kill every later owner of its partition too. A write for
// each delivery would cost too much. So a host writes one record while it works on an inherited backlog, and then
// deletes it. Records that stay count the crashes. After several, letters run one by one, so a crash names its cause.
import { detached } from '../../../core/base/async-context.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import { crashReason, suspectCrashes } from '../../../core/block/interrupted-work.ts'
import { deleteKey, putJson } from '../../../core/block/key-operations.ts'
import { SharedReads } from '../../../core/block/shared-reads.ts'
import { SharedWrites } from '../../../core/block/shared-writes.ts'
import { stuckAfterMs } from '../../../core/block/stuck-work.ts'
import type { Operation } from '../../../core/contracts/store.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import { reject } from '../../../core/retries/retry-errors.ts'
import type { CrashRecord } from '../actor-keys.ts'
import type { Silo } from '../hosting/silo.ts'
import type { Partition } from '../placement/partition.ts'
import type { Delivery, Letter } from './delivery-queue.ts'

/** One partition, while its inherited letters are in flight. */
interface Recovery {
  readonly partition: Partition
  /** Until this time, a suspect letter waits to run alone. Afterwards it runs beside others. */
  readonly untilMs: number
  /** The record that the former owners have left. */
  before: Partial<CrashRecord>
  /** Resolves when the last letter so far has been started. */
  starts: Promise<unknown>
  /** Resolves after the last write of the partition's record. */
  writes: Promise<unknown>
  /** How many inherited letters have not ended, plus the others that wait behind them. */
  open: number
}

/** The suspect letters of all actor types of one client. If two ran at once, a crash would blame both. */
export interface Suspects {
  starts: Promise<unknown>
  readonly running: Set<Promise<void>>
  /** Removes the note in the record that the running suspect is alone. */
  unmark?: (() => Promise<unknown>) | undefined
}

/** If the main store does not answer within this time, deliveries go on without the record. */
const recordMs = 2_000
/** By this tick after a takeover, every inherited backlog has been read. */
const sweepTicks = 10

/** Moves a tell or timer to the dead letters if it keeps killing its host. */
export class CrashGuard {
  readonly #silo: Silo
  readonly #reads: SharedReads
  readonly #writes: SharedWrites
  readonly #suspects: Suspects
  readonly #recoveries = new Map<Partition, Recovery>()
  /** The keys of the letters that have not been started. */
  readonly #waiting = new Set<string>()
  #ticksToSweep = 0
  #clearing: Promise<unknown> = Promise.resolve()

  constructor(silo: Silo) {
    const { store, world } = silo
    this.#silo = silo
    this.#reads = new SharedReads(store, world)
    this.#writes = new SharedWrites(store, () => false)
    this.#suspects = silo.parts.client.suspects ??= { starts: Promise.resolve(), running: new Set() }
  }

  /** Starts a partition's letters in the order given. An inherited letter was due before this host took over. */
  deliver(letter: Letter, delivery: Delivery, isInherited: boolean): void {
    const known = this.#recoveries.get(delivery.partition)
    if (known === undefined && !isInherited) return letter.deliver(delivery)
    const recovery = known ?? this.#begin(delivery.partition)
    recovery.open++
    this.#waiting.add(letter.kv.key)
    recovery.starts = recovery.starts.then(() => {
      if (isInherited) return this.#startInherited(recovery, letter, delivery)
      recovery.open--
      return this.#start(letter, delivery)
    })
  }

  /** Call it when letters have been deleted without a delivery. */
  forget(keys: readonly string[]): void {
    for (const key of keys) this.#waiting.delete(key)
  }

  /** Call it after a takeover. */
  sweepSoon(): void {
    this.#ticksToSweep = sweepTicks
  }

  /** Call it every second. */
  tick(): void {
    if (--this.#ticksToSweep === 0)
      this.#clearing = this.#clearing.then(() =>
        settledWithin(this.#silo.world, this.#sweep(), recordMs, false),
      )
    for (const { partition, open } of this.#recoveries.values()) if (open === 0) void this.clear([partition])
  }

  /** Deletes the records. Await it before an orderly handover of partitions, which must not count as a crash. */
  async clear(partitions: readonly Partition[]): Promise<void> {
    const writes = partitions.flatMap((partition) => {
      const recovery = this.#recoveries.get(partition)
      if (recovery === undefined) return []
      const deleted = this.#write(recovery, deleteKey(this.#keyOf(partition)))
      this.#recoveries.delete(partition)
      return [deleted]
    })
    if (writes.length > 0) this.#clearing = Promise.all([this.#clearing, ...writes]).then(() => {})
    await this.#clearing
  }

  /** Deletes stale records: a host may have died just after its backlog was done, which must not count later. */
  async #sweep(): Promise<void> {
    const { store, kind, partitions } = this.#silo
    const { kvs } = await store.range({ ...prefixRange(kind.keys.crashes), keysOnly: true })
    const done = new Set(
      partitions.all.filter((each) => !this.#recoveries.has(each)).map((each) => this.#keyOf(each)),
    )
    const stale = kvs.filter(({ key }) => done.has(key))
    await Promise.all(stale.map(({ key }) => this.#writes.write({ compare: [], then: [deleteKey(key)] })))
  }

  #begin(partition: Partition): Recovery {
    const { world, nowMs } = this.#silo
    const read = async (): Promise<void> => {
      await this.#clearing
      const [kv] = await this.#reads.read([this.#keyOf(partition)])
      recovery.before = (kv && objectFromBytes<CrashRecord>(kv.value)) ?? {}
    }
    const writes = detached(() => settledWithin(world, read(), recordMs))
    const starts = detached(() => writes.then(() => this.#record(recovery)))
    const untilMs = nowMs + stuckAfterMs
    const recovery: Recovery = { partition, untilMs, before: {}, starts, writes, open: 0 }
    this.#recoveries.set(partition, recovery)
    return recovery
  }

  async #startInherited(recovery: Recovery, letter: Letter, delivery: Delivery): Promise<void> {
    const { crashes = 0, alone } = recovery.before
    const ended = Promise.withResolvers<void>()
    const watched = endingWith(delivery, () => {
      recovery.open--
      ended.resolve()
    })
    const start = (): void => this.#start(letter, watched)
    if (crashes < suspectCrashes) return start()
    // This letter was running alone in the last crash, so it is the cause. One more crash came before the first record.
    if (alone === letter.kv.key)
      return watched.failed(reject(crashReason(`this ${letter.type}`, crashes + 1, true)))
    const suspects = this.#suspects
    suspects.starts = suspects.starts
      .then(() => this.#waitToRunAlone(recovery, letter, ended.promise))
      .then(start)
    await suspects.starts
  }

  /** Waits for the running suspects, and records that this one is alone. After `untilMs` it runs unmarked. */
  async #waitToRunAlone(recovery: Recovery, { kv }: Letter, ended: Promise<void>): Promise<void> {
    const suspects = this.#suspects
    const { running } = suspects
    if (!recovery.partition.isOpen) return
    const leftMs = Math.ceil(recovery.untilMs - this.#silo.nowMs)
    if (running.size > 0 && leftMs > 0)
      await settledWithin(this.#silo.world, Promise.all(running), leftMs, false)
    const isAlone = running.size === 0
    const unmark = (): Promise<unknown> => {
      suspects.unmark = undefined
      return this.#record(recovery)
    }
    if (isAlone) suspects.unmark = unmark
    await (isAlone ? this.#record(recovery, kv.key) : suspects.unmark?.())
    const finished: Promise<void> = ended.then(async () => {
      if (suspects.unmark === unmark) await unmark()
      running.delete(finished)
    })
    running.add(finished)
  }

  #start(letter: Letter, delivery: Delivery): void {
    if (this.#waiting.delete(letter.kv.key) && !delivery.isWithdrawn()) letter.deliver(delivery)
    else delivery.later()
  }

  /** Writes the record, which counts this host's crash in advance. */
  #record(recovery: Recovery, alone?: string): Promise<unknown> {
    const record: CrashRecord = { crashes: (recovery.before.crashes ?? 0) + 1, alone }
    return this.#write(recovery, putJson(this.#keyOf(recovery.partition), record))
  }

  #write(recovery: Recovery, operation: Operation): Promise<unknown> {
    const { world, signal } = this.#silo
    if (signal.aborted || this.#recoveries.get(recovery.partition) !== recovery) return recovery.writes
    const write = () => settledWithin(world, this.#writes.write({ compare: [], then: [operation] }), recordMs)
    recovery.writes = recovery.writes.then(write)
    return recovery.writes
  }

  #keyOf({ index }: Partition): string {
    return this.#silo.kind.keys.crashes + index
  }
}

function endingWith(delivery: Delivery, end: () => void): Delivery {
  return {
    ...delivery,
    done() {
      end()
      delivery.done()
    },
    later() {
      end()
      delivery.later()
    },
    failed(error) {
      end()
      delivery.failed(error)
    },
  }
}
