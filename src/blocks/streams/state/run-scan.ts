import type { Run } from './run.ts'
import { BlockReader } from './run-format.ts'

const maxBlocksAtOnce = 32

/** The place of a scan in one run. */
class Cursor {
  entry = new BlockReader(Buffer.alloc(0))
  readonly run: Run
  /** The newest run has 0. */
  readonly age: number
  #blocks: Buffer[] = []
  #nextBlock: number
  /** A scan for what is due mostly ends in its first block. */
  #blocksAtOnce = 1

  constructor(run: Run, age: number, from: string) {
    this.run = run
    this.age = age
    this.#nextBlock = Math.max(0, run.blockOf(from))
  }

  /** `false`: it must be filled. */
  advance(): boolean {
    while (!this.entry.next()) {
      const block = this.#blocks.shift()
      if (block === undefined) return false
      this.entry = new BlockReader(block)
    }
    return true
  }

  /** Reads on to the next entry, or the first at or after `from`. `false`: the run has ended. */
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

/** `false` ends the scan; it waits for a promise. The entry is valid until the function returns. */
export type Visit = (entry: BlockReader) => boolean | Promise<boolean>

/** Visits the newest entry of each key from `from` on, in order. `runs`: the newest first. `isFinal`: no later scan of them begins before `from`. */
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
    const goesOn = visit(lowest.entry)
    if (goesOn !== true && !(await goesOn)) return
    for (let older = cursors[1]; older?.entry.compare(lowest.entry) === 0; older = cursors[1])
      if (older.advance() || (await older.fill())) sink(cursors, 1)
      else cursors.splice(1, 1)
    if (lowest.advance() || (await lowest.fill())) sink(cursors, 0)
    else cursors.shift()
  }
}

function order(a: Cursor, b: Cursor): number {
  return a.entry.compare(b.entry) || a.age - b.age
}

/** Puts a cursor that has advanced back in order. */
function sink(cursors: Cursor[], from: number): void {
  const cursor = cursors[from] as Cursor
  let at = from
  for (; at + 1 < cursors.length && order(cursors[at + 1] as Cursor, cursor) < 0; at++)
    cursors[at] = cursors[at + 1] as Cursor
  cursors[at] = cursor
}
