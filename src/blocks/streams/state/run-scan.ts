// Scans several runs (sorted files of a stream job's state) as one, by merging a cursor for each.
import type { Run } from './run.ts'
import { BlockReader } from './run-format.ts'

const maxBlocksAtOnce = 32

class Cursor {
  entry = new BlockReader(Buffer.alloc(0))
  readonly run: Run
  /** 0 for the newest run. */
  readonly age: number
  #blocks: Buffer[] = []
  #nextBlock: number
  /** Starts small, since a scan for due timers mostly ends in its first block. */
  #blocksAtOnce = 1

  constructor(run: Run, age: number, from: string) {
    this.run = run
    this.age = age
    this.#nextBlock = Math.max(0, run.blockOf(from))
  }

  /** Moves to the next buffered entry. Returns false if `fill` is needed. */
  advance(): boolean {
    while (!this.entry.next()) {
      const block = this.#blocks.shift()
      if (block === undefined) return false
      this.entry = new BlockReader(block)
    }
    return true
  }

  /** Reads on to the next entry, or the first at or after `from`. Returns false at the end of the run. */
  async fill(from?: string): Promise<boolean> {
    for (;;) {
      this.#blocks = await this.run.blocks(this.#nextBlock, this.#blocksAtOnce)
      if (this.#blocks.length === 0) return false
      this.#nextBlock += this.#blocks.length
      this.#blocksAtOnce = Math.min(maxBlocksAtOnce, 4 * this.#blocksAtOnce)
      while (this.advance()) if (from === undefined || this.entry.key >= from) return true
    }
  }
}

/** Returning false ends the scan. A promise is awaited. The entry is valid until the function returns. */
export type Visit = (entry: BlockReader) => boolean | Promise<boolean>

/** Visits each key's newest entry from `from` on. Pass the newest run first. `isFinal`: no later scan starts lower. */
export async function scanRuns(
  runs: readonly Run[],
  from: string,
  visit: Visit,
  isFinal = true,
): Promise<void> {
  const all = runs.map((run, age) => new Cursor(run, age, from))
  const isFilled = await Promise.all(all.map((cursor) => cursor.fill(from)))
  const cursors = all.filter((_, i) => isFilled[i]).sort(order)
  for (const { run, entry } of cursors)
    if (isFinal && entry.key > run.scannedFrom) run.scannedFrom = entry.key
  for (let lowest = cursors[0]; lowest !== undefined; lowest = cursors[0]) {
    const shouldContinue = visit(lowest.entry)
    if (shouldContinue !== true && !(await shouldContinue)) return
    // Skip this key's older entries. The cursors stay sorted by key, and then by age.
    for (let older = cursors[1]; older?.entry.compare(lowest.entry) === 0; older = cursors[1])
      if (older.advance() || (await older.fill())) resort(cursors, 1)
      else cursors.splice(1, 1)
    if (lowest.advance() || (await lowest.fill())) resort(cursors, 0)
    else cursors.shift()
  }
}

function order(a: Cursor, b: Cursor): number {
  return a.entry.compare(b.entry) || a.age - b.age
}

/** Puts a cursor that has advanced back in order. */
function resort(cursors: Cursor[], from: number): void {
  const cursor = cursors[from] as Cursor
  let at = from
  for (; at + 1 < cursors.length && order(cursors[at + 1] as Cursor, cursor) < 0; at++)
    cursors[at] = cursors[at + 1] as Cursor
  cursors[at] = cursor
}
