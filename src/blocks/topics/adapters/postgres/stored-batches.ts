// Encodes, reads and decodes the batches of records that topics store in PostgreSQL.
import { asBuffer } from '../../../../core/base/bytes.ts'
import { BinaryWriter } from '../../../../core/contracts/binary.ts'
import type { LogRecord, NewRecord, Partition } from '../../../../core/contracts/log.ts'
import type { BlockTables } from '../../../../engines/postgres/block-tables.ts'
import { type Compression, readBatch, writeBatch } from '../../model/batch.ts'
import { beforeStart, noPartition, pastEnd } from '../server-log/log-server.ts'

/** A row of `log_batches`. */
export interface StoredBatch {
  readonly low: number
  readonly high: number
  readonly time_ms: number
  readonly data: Uint8Array
}

export interface BatchPage {
  readonly batches: readonly StoredBatch[]
  readonly next: number
  readonly highWatermark: number
}

export function batchOf(records: readonly NewRecord[], compression: Compression = 'none'): Buffer {
  const writer = new BinaryWriter(1_024)
  writeBatch(writer, records, compression)
  return asBuffer(writer.finish())
}

export function recordsIn(batches: readonly Omit<StoredBatch, 'high'>[], from = 0): LogRecord[] {
  const records: LogRecord[] = []
  for (const { low, time_ms, data } of batches)
    readBatch(data, { offset: low, timeMs: time_ms }, from, records)
  return records
}

export async function readPage(
  tables: BlockTables,
  from: Partition,
  offset: number,
  maxBytes: number,
): Promise<BatchPage> {
  const { name, schema } = tables.access.place
  const statement = {
    name: `${name}.log_page`,
    // `pg` receives only text. Base64 is a third shorter than hex, and faster to decode.
    text: `select low, high, time_ms, encode(data, 'base64') as data, next_offset from ${schema}.log_read($1, $2, $3, $4)`,
    values: [from.topic, from.partition, offset, maxBytes],
  }
  const rows = (await tables.exist()) ? await tables.run(statement) : []
  const last = rows.at(-1) as Record<'low' | 'high' | 'next_offset', number> | undefined
  if (last === undefined) throw noPartition(from)
  if (offset < last.low) throw beforeStart(from, offset, last.low)
  if (offset > last.high) throw pastEnd(from, offset, last.high)
  const batches = rows.slice(0, -1).map(({ low, high, time_ms, data }) => {
    return { low, high, time_ms, data: Buffer.from(data as string, 'base64') } as StoredBatch
  })
  return { batches, next: last.next_offset, highWatermark: last.high }
}
