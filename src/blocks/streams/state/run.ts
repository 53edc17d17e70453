import { firstWhere } from '../../../core/base/first-where.ts'
import { mayBeInFilter } from './bloom-filter.ts'
import { BlockReader, checkedPart, type Footer, type RunInfo } from './run-format.ts'
import type { StateStorage } from './state-storage.ts'
import { unpackValue } from './value-codec.ts'

/** A key to look up. */
export interface Wanted {
  readonly key: string
  readonly hash: number
}

const maxReadBytes = 512 * 1024
/** Wanted blocks that are at most this far apart are read together, with those between them. */
const maxGapBlocks = 6
const readsAtOnce = 8

/** Reads a run: an immutable, sorted file of stream state. Only its footer is in memory. Damage gives `corrupt`. */
export class Run {
  readonly info: RunInfo
  readonly #storage: StateStorage
  readonly #footer: Footer
  /** Scans can skip all keys below this one, which are absent or have been passed. */
  scannedFrom: string

  static async open(storage: StateStorage, info: RunInfo): Promise<Run> {
    const length = info.bytes - info.blocksBytes
    const bytes = await storage.read(info.name, info.blocksBytes, length)
    return new Run(storage, info, unpackValue(checkedPart(bytes, 0, length, info.name)) as Footer)
  }

  constructor(storage: StateStorage, info: RunInfo, footer: Footer) {
    this.#storage = storage
    this.info = info
    this.#footer = footer
    this.scannedFrom = footer.firstKeys[0] as string
  }

  get firstKey(): string {
    return this.#footer.firstKeys[0] as string
  }

  get lastKey(): string {
    return this.#footer.lastKey
  }

  /** Calls `found` for each key that the run has, and resolves with the others. */
  async find<Item extends Wanted>(
    wanted: readonly Item[],
    found: (item: Item, entry: BlockReader) => void,
  ): Promise<Item[]> {
    const { filter, lastKey } = this.#footer
    const absent: Item[] = []
    const byBlock = new Map<number, Item[]>()
    for (const item of wanted) {
      const block = mayBeInFilter(filter, item.hash) && item.key <= lastKey ? this.blockOf(item.key) : -1
      if (block < 0) absent.push(item)
      else if (byBlock.has(block)) byBlock.get(block)?.push(item)
      else byBlock.set(block, [item])
    }
    const spans = this.#spansOf([...byBlock.keys()].sort((a, b) => a - b)).values()
    // Several of these run at once, and take spans from the one iterator.
    const read = async (): Promise<void> => {
      for (const span of spans) {
        const blockAt = await this.#read(span[0] as number, (span.at(-1) as number) + 1)
        for (const number of span) {
          const block = blockAt(number)
          for (const item of byBlock.get(number) ?? []) {
            const entry = new BlockReader(block)
            if (entry.seek(item.key)) found(item, entry)
            else absent.push(item)
          }
        }
      }
    }
    if (byBlock.size > 0) await Promise.all(Array.from({ length: readsAtOnce }, read))
    return absent
  }

  /** The block that would hold the key, or -1 if it sorts before the first. */
  blockOf(key: string): number {
    const { firstKeys } = this.#footer
    return firstWhere(firstKeys.length, (i) => (firstKeys[i] as string) > key) - 1
  }

  /** Reads at most `count` blocks from `first` on. */
  async blocks(first: number, count: number): Promise<Buffer[]> {
    const end = Math.min(first + count, this.#footer.firstKeys.length)
    if (end <= first) return []
    const blockAt = await this.#read(first, end)
    return Array.from({ length: end - first }, (_, i) => blockAt(first + i))
  }

  #spansOf(blocks: readonly number[]): number[][] {
    const spans: number[][] = []
    for (const block of blocks) {
      const span = spans.at(-1)
      const isNear =
        span !== undefined &&
        block - (span.at(-1) as number) <= maxGapBlocks &&
        this.#positionOf(block + 1) - this.#positionOf(span[0] as number) <= maxReadBytes
      if (isNear) span.push(block)
      else spans.push([block])
    }
    return spans
  }

  async #read(first: number, end: number): Promise<(block: number) => Buffer> {
    const { name } = this.info
    const from = this.#positionOf(first)
    const bytes = await this.#storage.read(name, from, this.#positionOf(end) - from)
    return (block) =>
      checkedPart(bytes, this.#positionOf(block) - from, this.#positionOf(block + 1) - from, name)
  }

  #positionOf(block: number): number {
    return this.#footer.positions[block] as number
  }
}
