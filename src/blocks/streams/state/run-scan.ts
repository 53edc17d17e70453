import type { Run } from './run.ts'
import { BlockReader } from './run-format.ts'

const blocksAtOnceMax = 16

/** The place of a scan in one run. */
class Cursor {
  /** `undefined`: it must be filled, or has ended. */
  key: string | undefined
  entry = new BlockReader(Buffer.alloc(0))
  readonly run: Run
  #blocks: Buffer[] = []
  #nextBlock: number
  /** A scan for what is due mostly ends in its first block. */
  #blocksAtOnce = 1

  constructor(run: Run, from: string) {
    this.run = run
    this.#nextBlock = Math.max(0, run.blockOf(from))
  }

  /** As far as what has been read goes. */
  advance(): void {
    this.key = undefined
    while (!this.entry.next()) {
      const block = this.#blocks.shift()
      if (block === undefined) return
      this.entry = new BlockReader(block)
    }
    this.key = this.entry.key
  }

  /** Reads on to the first key at or after `from`, if there is one. */
  async fill(from: string): Promise<void> {
    while (this.key === undefined) {
      this.#blocks = await this.run.blocks(this.#nextBlock, this.#blocksAtOnce)
      if (this.#blocks.length === 0) return
      this.#nextBlock += this.#blocks.length
      this.#blocksAtOnce = Math.min(blocksAtOnceMax, 4 * this.#blocksAtOnce)
      this.#advanceTo(from)
    }
  }

  #advanceTo(from: string): void {
    do this.advance()
    while (this.key !== undefined && this.key < from)
  }
}

/** `false` ends the scan; it waits for a promise. The entry is valid until the function returns. */
export type Visit = (key: string, entry: BlockReader) => boolean | Promise<boolean>

/** Visits the newest entry of each key from `from` on, in order. `runs`: the newest first. `isFinal`: no later scan of them begins before `from`. */
export async function scanRuns(
  runs: readonly Run[],
  from: string,
  visit: Visit,
  isFinal = true,
): Promise<void> {
  const cursors = runs.map((run) => new Cursor(run, from))
  await Promise.all(cursors.map((cursor) => cursor.fill(from)))
  for (const { run, key } of cursors)
    if (isFinal && key !== undefined && key > run.scannedFrom) run.scannedFrom = key
  for (;;) {
    let lowest: Cursor | undefined
    for (const cursor of cursors)
      if (cursor.key !== undefined && (lowest === undefined || cursor.key < (lowest.key as string)))
        lowest = cursor
    if (lowest === undefined) return
    const key = lowest.key as string
    const goesOn = visit(key, lowest.entry)
    if (goesOn !== true && !(await goesOn)) return
    for (const cursor of cursors) {
      if (cursor.key !== key) continue
      cursor.advance()
      if (cursor.key === undefined) await cursor.fill(from)
    }
  }
}
