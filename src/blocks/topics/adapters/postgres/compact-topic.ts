import { createHash } from 'node:crypto'
import { byteStringFromBytes } from '../../../../core/base/bytes.ts'
import { isAlthingError } from '../../../../core/contracts/errors.ts'
import { logLimits, type LogRecord } from '../../../../core/contracts/log.ts'
import type { BlockTables } from '../../../../engines/postgres/block-tables.ts'
import { compressionOf, thinnedBatch } from '../../model/batch.ts'
import { readPage, recordsIn, type StoredBatch } from './stored-batches.ts'

/** A partition that this client may compact. No key repeats before the offset `clean`; readers stop at `stable`. */
type Claim = { readonly topic: string } & Readonly<
  Record<'id' | 'number' | 'start' | 'stable' | 'clean' | 'cleaned_ms', number>
>

const tombstoneMs = 86_400_000
/** Bounds the memory of one pass. More keys take more passes. */
const maxKeys = 500_000

/** Compacts a topic's partitions that need it, like Kafka's cleaner. The client does it: SQL cannot decode batches. */
export async function compactTopic(tables: BlockTables, topic: string, signal: AbortSignal): Promise<void> {
  for (let after = -1; ;) {
    const [claim] = (await tables.run(tables.statement('log_claim', [topic, after]), signal)) as Claim[]
    if (claim === undefined) return
    await compactPartition({ tables, claim, signal })
    after = claim.number
  }
}

interface Compaction {
  readonly tables: BlockTables
  readonly claim: Claim
  readonly signal: AbortSignal
}

/** Each pass finds the newest offset of some keys, and drops their older records. Stops if the claim is lost. */
async function compactPartition(compaction: Compaction): Promise<void> {
  const { start, stable } = compaction.claim
  let { clean } = compaction.claim
  do {
    const newest = new Map<string, number>()
    let end = stable
    for await (const batches of pagesOf(compaction, clean, stable)) {
      for (const { key, offset } of recordsIn(batches)) if (key) newest.set(nameOf(key), offset)
      if (newest.size < maxKeys) continue
      end = (batches.at(-1) as StoredBatch).high
      break
    }
    // Oldest first, so a tombstone never goes before the values that it deletes.
    for await (const batches of pagesOf(compaction, start, end)) {
      const changes = withoutSuperseded(batches, newest, compaction.claim.cleaned_ms)
      if (changes.size > 0 && !(await save(compaction, changes, 0))) return
    }
    if (!(await save(compaction, new Map(), end))) return
    clean = end
  } while (clean < stable)
}

async function* pagesOf({ tables, claim, signal }: Compaction, from: number, end: number) {
  const of = { topic: claim.topic, partition: claim.number }
  for (let offset = from; offset < end;) {
    signal.throwIfAborted()
    try {
      const { batches, next } = await readPage(tables, of, offset, logLimits.readBytesDefault)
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

/** The new data of each batch that changes, by its `high` offset. `null` deletes the batch. */
function withoutSuperseded(batches: readonly StoredBatch[], newest: Map<string, number>, nowMs: number) {
  const stays = ({ key, value, offset, timeMs }: LogRecord): boolean =>
    key === undefined ||
    (offset >= (newest.get(nameOf(key)) ?? 0) && (value !== undefined || timeMs > nowMs - tombstoneMs))
  const changes = new Map<number, Buffer | null>()
  for (const batch of batches) {
    const records = recordsIn([batch])
    const kept = records.filter(stays)
    if (kept.length === 0) changes.set(batch.high, null)
    else if (kept.length < records.length)
      changes.set(batch.high, Buffer.from(thinnedBatch(batch.low, kept, compressionOf(batch.data))))
  }
  return changes
}

/** Returns false if another client has claimed the partition. */
function save({ tables, claim, signal }: Compaction, changes: Map<number, Buffer | null>, clean: number) {
  const values = [claim.id, claim.cleaned_ms, [...changes.keys()], [...changes.values()], clean]
  return tables.call<boolean>('log_thin', values, signal)
}

function nameOf(key: Uint8Array): string {
  return byteStringFromBytes(key.length < 32 ? key : createHash('sha256').update(key).digest())
}
