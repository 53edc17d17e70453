import { hashOfKey } from './bloom-filter.ts'
import type { RunInfo } from './run-format.ts'
import { scanRuns, type Visit } from './run-scan.ts'
import { type Expiry, isExpired, type RunStack } from './run-stack.ts'
import { isTimed, keyAfter, timedKey, timeOf } from './state-keys.ts'
import { unpackValue } from './value-codec.ts'

/** One key of the state, in memory. Change it with {@link KeyedState.set}. */
export interface Cell {
  readonly key: string
  hash: number
  /** `undefined`: none. */
  value: unknown
  /** In event time; 0: never. */
  expiresMs: number
  isDirty: boolean
  /** When it was last read or written. */
  bytes: number
}

export interface Due {
  readonly keys: readonly string[]
  readonly values: ReadonlyMap<string, unknown>
  /** There is no other entry below this key. */
  readonly until: string
}

/** A cell, its key and its place in a map. Values take about three times their stored size. */
const cellBytes = 160
const valueFactor = 3

export function valueAt(cell: Cell, timeMs: number): unknown {
  return isExpired(cell.expiresMs, timeMs) ? undefined : cell.value
}

/** The state of one instance: what it has used lately in memory, and all of it in runs. A checkpoint writes the changed cells as a new run. */
export class KeyedState implements Expiry {
  readonly #runs: RunStack
  readonly #memoryBytes: number
  /** Cells move to the young generation when they are used, and the old one is forgotten as a whole. */
  #young = new Map<string, Cell>()
  #old = new Map<string, Cell>()
  #youngBytes = 0
  #dirty: Cell[] = []
  #dirtyTimed: Cell[] = []
  /** Timed keys below it have fired, and count as gone. */
  frontier: string
  /** While it is set, it gets each timed key that is given a value. */
  added: string[] | undefined

  constructor(runs: RunStack, frontier: string, memoryBytes: number) {
    this.#runs = runs
    this.frontier = frontier
    this.#memoryBytes = memoryBytes
  }

  /** No event or timer before this time is left. */
  get passedMs(): number {
    return timeOf(this.frontier)
  }

  /** It can forget cells only at a checkpoint. */
  get isFull(): boolean {
    return 2 * this.#youngBytes > this.#memoryBytes
  }

  /** In the order of the keys. They are valid until the next checkpoint. */
  async cells(keys: readonly string[]): Promise<Cell[]> {
    const unknown: Cell[] = []
    const cells = keys.map((key) => this.#young.get(key) ?? this.#admit(key, unknown))
    if (unknown.length === 0) return cells
    for (const cell of unknown) cell.hash = hashOfKey(cell.key)
    await this.#runs.find(unknown, (cell, entry) => {
      cell.value = entry.isDeleted ? undefined : unpackValue(entry.value)
      cell.expiresMs = entry.expiresMs
      this.#weigh(cell, entry.entryBytes)
    })
    return cells
  }

  /** Its cell, if that has been asked for since the last checkpoint or is still in memory. */
  cached(key: string): Cell | undefined {
    return this.#young.get(key)
  }

  /** Also after a change in place. */
  set(cell: Cell, value: unknown, expiresMs = 0): void {
    if (this.added !== undefined && cell.value === undefined && isTimed(cell.key)) this.added.push(cell.key)
    cell.value = value
    cell.expiresMs = expiresMs
    if (cell.isDirty) return
    cell.isDirty = true
    if (isTimed(cell.key)) this.#dirtyTimed.push(cell)
    else this.#dirty.push(cell)
  }

  /** A timed entry without content: a timer. */
  mark(timed: string): void {
    const cell = this.#young.get(timed) ?? this.#admit(timed, [])
    if (cell.value === undefined) this.set(cell, true)
  }

  /** Without reading it first. */
  replace(key: string, value: unknown): void {
    this.set(this.#young.get(key) ?? this.#admit(key, []), value)
  }

  /** The timed entries from `from` to before `untilMs`, in order. At about `max` it stops early, and `until` tells where. */
  async due(untilMs: number, max: number, from = this.frontier): Promise<Due> {
    let until = timedKey(untilMs, '')
    const values = new Map<string, unknown>()
    const runs = this.#runs.all.filter((run) => run.scannedFrom < until && run.lastKey >= from)
    const visit: Visit = (key, entry) => {
      if (key >= until) return false
      if (!entry.isDeleted) values.set(key, this.#young.get(key)?.value ?? unpackValue(entry.value))
      if (values.size === max) until = keyAfter(key)
      return true
    }
    await scanRuns(runs, from, visit, from === this.frontier)
    const stored = values.size
    const { frontier } = this
    this.#dirtyTimed = this.#dirtyTimed.filter(({ key }) => key >= frontier)
    for (const { key, value } of this.#dirtyTimed) if (key >= from && key < until) values.set(key, value)
    const all = values.size === stored ? [...values.keys()] : [...values.keys()].sort()
    const keys = all.filter((key) => values.get(key) !== undefined)
    return { keys: keys.slice(0, max), values, until: keys[max] ?? until }
  }

  /** Makes the changes durable. They count once a checkpoint names the runs. */
  async forCheckpoint(): Promise<{ runs: RunInfo[]; committed(): Promise<void> }> {
    const { frontier } = this
    const dirty = this.#dirtyTimed.filter(({ key }) => key >= frontier).concat(this.#dirty)
    const changed = dirty.map(({ key }) => key)
    for (const cell of dirty) cell.isDirty = false
    this.#dirty = []
    this.#dirtyTimed = []
    // Texts sort by themselves in half the time that a function takes.
    if (changed.length > 0) await this.#write(changed.sort().map((key) => this.#young.get(key) as Cell))
    if (this.isFull) {
      this.#old = this.#young
      this.#young = new Map()
      this.#youngBytes = 0
    }
    return await this.#runs.forCheckpoint(this)
  }

  async #write(cells: readonly Cell[]): Promise<void> {
    const writer = this.#runs.writer(cells.length)
    for (const cell of cells) {
      this.#weigh(cell, writer.add(cell.key, cell.value, cell.expiresMs))
      if (writer.isFull) await writer.write()
    }
    this.#runs.add(await writer.finish())
  }

  #admit(key: string, unknown: Cell[]): Cell {
    let cell = this.#old.get(key)
    if (cell === undefined) {
      cell = { key, hash: 0, value: undefined, expiresMs: 0, isDirty: false, bytes: 0 }
      unknown.push(cell)
    }
    this.#young.set(key, cell)
    this.#youngBytes += cellBytes + valueFactor * cell.bytes
    return cell
  }

  #weigh(cell: Cell, bytes: number): void {
    this.#youngBytes += valueFactor * (bytes - cell.bytes)
    cell.bytes = bytes
  }
}
