import { createHash } from 'node:crypto'
import { byteStringFromBytes } from '../../../../core/base/bytes.ts'
import { isAlthingError } from '../../../../core/contracts/errors.ts'
import { logLimits, type LogRecord } from '../../../../core/contracts/log.ts'
import type { BlockTables } from '../../../../engines/postgres/block-tables.ts'
import { compressionOf, thinnedBatch } from '../../model/batch.ts'
import { readPage, recordsIn, type StoredBatch } from './stored-batches.ts'

type Claim = { readonly topic: string } & Readonly<
  Record<'id' | 'number' | 'start' | 'stable' | 'clean' | 'cleaned_ms', number>
>

const tombstoneMs = 86_400_000
/** Bounds the memory of one pass. More keys take more passes. */
const maxKeys = 500_000

/** Compacts a topic's partitions that need it, like Kafka's cleaner. The client does it: SQL cannot decode batches. */
export async function compactTopic(tables: BlockTables, topic: string, signal: AbortSignal): Promise<void> {
  for (let after = -1; ; ) {
    const [claim] = (await tables.run(tables.statement('log_claim', [topic, after]), signal)) as Claim[]
    if (claim === undefined) return
    await new Compaction(tables, claim, signal).run()
    after = claim.number
  }
}

class Compaction {
  readonly #tables: BlockTables
  readonly #claim: Claim
  readonly #signal: AbortSignal

  constructor(tables: BlockTables, claim: Claim, signal: AbortSignal) {
    this.#tables = tables
    this.#claim = claim
    this.#signal = signal
  }

  async run(): Promise<void> {
    const { start, stable } = this.#claim
    let { clean } = this.#claim
    do {
      const newest = new Map<string, number>()
      let end = stable
      for await (const batches of this.#pages(clean, stable)) {
        for (const { key, offset } of recordsIn(batches)) if (key) newest.set(nameOf(key), offset)
        if (newest.size < maxKeys) continue
        end = (batches.at(-1) as StoredBatch).high
        break
      }
      // Oldest first, so a tombstone never goes before the values that it deletes.
      for await (const batches of this.#pages(start, end))
        if (!(await this.#dropSuperseded(batches, newest))) return
      if (!(await this.#save(new Map(), end))) return
      clean = end
    } while (clean < stable)
  }

  async *#pages(from: number, end: number): AsyncGenerator<readonly StoredBatch[]> {
    const of = { topic: this.#claim.topic, partition: this.#claim.number }
    for (let offset = from; offset < end; ) {
      this.#signal.throwIfAborted()
      try {
        const { batches, next } = await readPage(this.#tables, of, offset, logLimits.readBytesDefault)
        // The topic was removed and created again, so the claim is void.
        if (next === offset) return
        offset = next
        yield batches.filter(({ high }) => high <= end)
      } catch (error) {
        if (!isAlthingError(error, 'compacted')) throw error
        offset = error.details?.['start'] as number
      }
    }
  }

  async #dropSuperseded(
    batches: readonly StoredBatch[],
    newest: ReadonlyMap<string, number>,
  ): Promise<boolean> {
    const stays = ({ key, value, offset, timeMs }: LogRecord): boolean =>
      key === undefined ||
      (offset >= (newest.get(nameOf(key)) ?? 0) &&
        (value !== undefined || timeMs > this.#claim.cleaned_ms - tombstoneMs))
    const changes = new Map<number, Buffer | null>()
    for (const batch of batches) {
      const records = recordsIn([batch])
      const kept = records.filter(stays)
      if (kept.length === 0) changes.set(batch.high, null)
      else if (kept.length < records.length)
        changes.set(batch.high, Buffer.from(thinnedBatch(batch.low, kept, compressionOf(batch.data))))
    }
    return changes.size === 0 || (await this.#save(changes, 0))
  }

  #save(changes: ReadonlyMap<number, Buffer | null>, clean: number): Promise<boolean> {
    const values = [this.#claim.id, this.#claim.cleaned_ms, [...changes.keys()], [...changes.values()], clean]
    return this.#tables.call('log_thin', values, this.#signal)
  }
}

function nameOf(key: Uint8Array): string {
  return byteStringFromBytes(key.length < 32 ? key : createHash('sha256').update(key).digest())
}
