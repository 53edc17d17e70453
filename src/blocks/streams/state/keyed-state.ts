// The state of one instance of a stream job: a cache in memory, over sorted runs in storage (`RunStack`). A
// checkpoint writes the changed entries as a new run. An entry is either "timed", and fires when the watermark passes
// its time, or belongs to its key alone (see `state-keys.ts`).
import { firstWhere } from '../../../core/base/first-where.ts'
import { hashOfKey } from './bloom-filter.ts'
import type { Run } from './run.ts'
import { scanRuns, type Visit } from './run-scan.ts'
import { type CheckpointRuns, type Expiry, isExpired, type RunStack } from './run-stack.ts'
import {
  after,
  isBefore,
  isTimed,
  type Position,
  positionOf,
  prefixOf,
  timedKey,
  timeOf,
} from './state-keys.ts'
import { unpackValue } from './value-codec.ts'

/** One entry of the state, in memory. Change it with {@link KeyedState.set}. */
export interface Cell {
  readonly key: string
  bucket: Bucket
  /** `undefined` if the entry does not exist. */
  value: unknown
  /** In event time. 0 means never. */
  expiresMs: number
  isDirty: boolean
  /** The entry's stored size when it was last read or written. */
  bytes: number
}

/** The cells of one time. They are forgotten together when the watermark has passed it. */
interface Bucket {
  readonly timeMs: number
  readonly cells: Map<string, Cell>
  dirty: Cell[]
  /** The keys in order. It is reset when a key is added. */
  sorted: string[] | undefined
  bytes: number
}

export interface DueEntry extends Position {
  value: unknown
}

export interface Due {
  readonly entries: readonly DueEntry[]
  /** `entries` is complete up to this position. */
  readonly until: Position
}

/** The memory of a cell, its key and its place in a map. Values take about three times their stored size. */
const cellBytes = 160
const bucketBytes = 300
const valueFactor = 3

export function valueAt(cell: Cell, timeMs: number): unknown {
  return isExpired(cell.expiresMs, timeMs) ? undefined : cell.value
}

export class KeyedState implements Expiry {
  readonly #runs: RunStack
  readonly #memoryBytes: number
  /** Cells move to the young generation when they are used. The old one is forgotten as a whole. */
  #young = new Map<number, Bucket>()
  #old = new Map<number, Bucket>()
  #youngBytes = 0
  /** Every timed entry from this time on is in the young generation, so no run need be read for it. */
  #completeFromMs: number
  #unloaded: Cell[] = []
  /** Timed entries before this position have fired, and count as gone. */
  passed: Position
  /** While this is set, it collects each timed entry that is given a value. */
  added: DueEntry[] | undefined
  /** How many entries were read from runs. */
  reads = 0

  constructor(runs: RunStack, frontier: string, memoryBytes: number) {
    this.#runs = runs
    this.passed = positionOf(frontier)
    this.#memoryBytes = memoryBytes
    this.#completeFromMs = Math.max(0, ...runs.all.map(timedEndOf))
  }

  get frontier(): string {
    return timedKey(this.passed.timeMs, this.passed.key)
  }

  /** No event or timer before this time is left. */
  get passedMs(): number {
    return this.passed.timeMs
  }

  /** True if a checkpoint is needed, since cells can be forgotten only then. */
  get isFull(): boolean {
    return 2 * this.#youngBytes > this.#memoryBytes
  }

  /** How many cells may be requested at once. */
  get maxBatch(): number {
    return Math.floor(this.#memoryBytes / 4 / cellBytes)
  }

  hasFired(timeMs: number, key: string): boolean {
    const { passed } = this
    return timeMs === passed.timeMs ? key < passed.key : timeMs < passed.timeMs
  }

  /** Requests a cell, valid from the next `load` until the next checkpoint. `timeMs` may be `untimed` or `held`. */
  request(timeMs: number, key: string): Cell {
    const bucket = this.#bucketOf(timeMs)
    return bucket.cells.get(key) ?? this.#admit(bucket, key, timeMs < this.#completeFromMs)
  }

  /** Like `request`, for an entry that is only read. Returns `undefined` if it is known to be absent. */
  probe(timeMs: number, key: string): Cell | undefined {
    return timeMs < this.#completeFromMs ? this.request(timeMs, key) : this.cached(timeMs, key)
  }

  /** The entry's cell, if it is in the young generation. */
  cached(timeMs: number, key: string): Cell | undefined {
    return this.#young.get(timeMs)?.cells.get(key)
  }

  get isLoaded(): boolean {
    return this.#unloaded.length === 0
  }

  /** Fetches all requested cells at once. */
  async load(): Promise<void> {
    const cells = this.#unloaded
    this.#unloaded = []
    if (this.#runs.all.length === 0) return
    let timeMs = Number.NaN
    let prefix = ''
    const wanted = cells.map((cell) => {
      if (cell.bucket.timeMs !== timeMs) {
        timeMs = cell.bucket.timeMs
        prefix = prefixOf(timeMs)
      }
      const key = prefix + cell.key
      return { key, hash: hashOfKey(key), cell }
    })
    await this.#runs.find(wanted, ({ cell }, entry) => {
      this.reads++
      cell.value = entry.isDeleted ? undefined : unpackValue(entry.value)
      cell.expiresMs = entry.expiresMs
      this.#weigh(cell, entry.entryBytes)
    })
  }

  async cell(timeMs: number, key: string): Promise<Cell> {
    const cell = this.request(timeMs, key)
    await this.load()
    return cell
  }

  /** Sets a cell's value for the next checkpoint. Call it also after changing a value in place. */
  set(cell: Cell, value: unknown, expiresMs = 0): void {
    const { bucket } = cell
    if (this.added !== undefined && cell.value === undefined && bucket.timeMs >= 0)
      this.added.push({ timeMs: bucket.timeMs, key: cell.key, value })
    cell.value = value
    cell.expiresMs = expiresMs
    if (cell.isDirty) return
    cell.isDirty = true
    bucket.dirty.push(cell)
  }

  /** Sets a timer, which is a timed entry without content. */
  setTimer(timeMs: number, key: string): void {
    if (this.cached(timeMs, key)?.value === undefined) this.replace(timeMs, key, true)
  }

  /** Sets an entry without reading it first. */
  replace(timeMs: number, key: string, value: unknown): void {
    const bucket = this.#bucketOf(timeMs)
    this.set(bucket.cells.get(key) ?? this.#admit(bucket, key, false), value)
  }

  /** At most `max` timed entries from `from` to before `untilMs`, in order. */
  async due(untilMs: number, max: number, from = this.passed): Promise<Due> {
    this.forgetPassed()
    const stored = await this.#storedDue(from, untilMs, max)
    const young = this.#youngDue(from, stored.until, max + 1)
    const all = [...stored.entries, ...young]
    if (stored.entries.length > 0 && young.length > 0) all.sort((a, b) => (isBefore(a, b) ? -1 : 1))
    return { entries: all.slice(0, max), until: all[max] ?? stored.until }
  }

  forgetPassed(): void {
    for (const { timeMs, bytes } of this.#young.values()) {
      if (timeMs < 0 || timeMs >= this.passed.timeMs) continue
      this.#young.delete(timeMs)
      this.#youngBytes -= bytes
    }
  }

  /** Writes the changes as a run. They take effect once a checkpoint names that run. */
  async forCheckpoint(isAtomic = false): Promise<CheckpointRuns> {
    this.forgetPassed()
    const changed = [...this.#young.values()].filter(({ dirty }) => dirty.length > 0)
    if (changed.length > 0) await this.#write(changed.sort(storedOrder))
    if (this.isFull) {
      for (const timeMs of this.#young.keys())
        this.#completeFromMs = Math.max(this.#completeFromMs, timeMs + 1)
      this.#old = this.#young
      this.#young = new Map()
      this.#youngBytes = 0
    }
    return await this.#runs.forCheckpoint(this, isAtomic)
  }

  /** Scans the runs for due entries. It leaves out those that have a cell in the young generation. */
  async #storedDue(from: Position, untilMs: number, max: number): Promise<Due> {
    const entries: DueEntry[] = []
    const first = timedKey(from.timeMs, from.key)
    const end = prefixOf(Math.min(untilMs, this.#completeFromMs))
    const visit: Visit = (entry) => {
      const stored = entry.key
      if (stored >= end) return false
      const { timeMs, key } = positionOf(stored)
      if (!entry.isDeleted && this.cached(timeMs, key) === undefined)
        entries.push({ timeMs, key, value: unpackValue(entry.value) })
      return entries.length < max
    }
    const runs = this.#runs.all.filter((run) => run.scannedFrom < end && run.lastKey >= first)
    if (first < end) await scanRuns(runs, first, visit, from === this.passed)
    const last = entries[max - 1]
    return { entries, until: last === undefined ? { timeMs: untilMs, key: '' } : after(last) }
  }

  /** Up to `max` entries in memory from `from` to before `until`, ordered by time and key. */
  #youngDue(from: Position, until: Position, max: number): DueEntry[] {
    const entries: DueEntry[] = []
    const buckets = [...this.#young.values()].filter(
      ({ timeMs }) => timeMs >= from.timeMs && timeMs <= until.timeMs,
    )
    for (const bucket of buckets.sort(storedOrder)) {
      const { timeMs, cells } = bucket
      if (timeMs === until.timeMs && until.key === '') break
      const keys = (bucket.sorted ??= [...cells.keys()].sort())
      const first =
        timeMs === from.timeMs ? firstWhere(keys.length, (i) => (keys[i] as string) >= from.key) : 0
      for (let i = first; i < keys.length; i++) {
        const { key, value } = cells.get(keys[i] as string) as Cell
        if (entries.length === max || (timeMs === until.timeMs && key >= until.key)) return entries
        if (value !== undefined) entries.push({ timeMs, key, value })
      }
    }
    return entries
  }

  async #write(buckets: readonly Bucket[]): Promise<void> {
    const writer = this.#runs.writer(buckets.reduce((sum, { dirty }) => sum + dirty.length, 0))
    for (const bucket of buckets) {
      const prefix = prefixOf(bucket.timeMs)
      // The default sort of strings takes half the time of a comparison function.
      const keys = bucket.dirty.map(({ key }) => key).sort()
      bucket.dirty = []
      for (const key of keys) {
        const cell = bucket.cells.get(key) as Cell
        cell.isDirty = false
        if (bucket.timeMs >= 0 && this.hasFired(bucket.timeMs, key)) continue
        this.#weigh(cell, writer.add(prefix + key, cell.value, cell.expiresMs))
        if (writer.isFull) await writer.write()
      }
    }
    this.#runs.add(await writer.finish())
  }

  #bucketOf(timeMs: number): Bucket {
    let bucket = this.#young.get(timeMs)
    if (bucket !== undefined) return bucket
    bucket = { timeMs, cells: new Map(), dirty: [], sorted: undefined, bytes: 0 }
    this.#young.set(timeMs, bucket)
    this.#grow(bucket, bucketBytes)
    return bucket
  }

  /** Adds the old generation's cell to the young one, or a new cell, which `load` fills if it may be stored. */
  #admit(bucket: Bucket, key: string, mayBeStored: boolean): Cell {
    let cell = this.#old.get(bucket.timeMs)?.cells.get(key)
    if (cell === undefined) {
      cell = { key, bucket, value: undefined, expiresMs: 0, isDirty: false, bytes: 0 }
      if (mayBeStored) this.#unloaded.push(cell)
    } else cell.bucket = bucket
    bucket.cells.set(key, cell)
    bucket.sorted = undefined
    this.#grow(bucket, cellBytes + valueFactor * cell.bytes)
    return cell
  }

  #weigh(cell: Cell, bytes: number): void {
    this.#grow(cell.bucket, valueFactor * (bytes - cell.bytes))
    cell.bytes = bytes
  }

  #grow(bucket: Bucket, bytes: number): void {
    bucket.bytes += bytes
    this.#youngBytes += bytes
  }
}

/** The run has no timed entry from this time on. */
function timedEndOf({ firstKey, lastKey }: Run): number {
  if (!isTimed(firstKey)) return 0
  return isTimed(lastKey) ? timeOf(lastKey) + 1 : Infinity
}

/** Orders buckets as they are stored: times ascending, then `held` (-2), then `untimed` (-1). */
function storedOrder({ timeMs: a }: Bucket, { timeMs: b }: Bucket): number {
  return a < 0 === b < 0 ? a - b : b - a
}
