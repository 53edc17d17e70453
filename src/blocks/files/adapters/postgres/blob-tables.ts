import { crc32 } from 'node:zlib'
import { randomId } from '../../../../core/block/names.ts'
import { chunksOf } from '../../../../core/contracts/blob-arguments.ts'
import type { BlobBody } from '../../../../core/contracts/blobs.ts'
import { asAlthingError, refusal } from '../../../../core/contracts/errors.ts'
import { retry } from '../../../../core/contracts/waiting.ts'
import { callBackoff, mayPass } from '../../../../engines/polling/calls.ts'
import type { BlockTables } from '../../../../engines/postgres/block-tables.ts'
import type { Statement } from '../../../../engines/postgres/postgres-connection.ts'
import { Purger } from '../../../../engines/postgres/purger.ts'
import type { BlobCall } from '../blob-calls.ts'
import { tagged } from '../etags.ts'
import { piecesOf } from '../pieces-of.ts'
import { chunkBytes } from './blob-schema.ts'

/** The reply of an SQL function that changes a blob. `hasGarbage` means that it left contents to purge. */
export interface ChangeReply {
  readonly refused?: 'condition' | 'fence' | 'upload' | 'parts'
  /** The blob's current etag, if a condition has failed. */
  readonly etag?: string | null
  /** The fence's current token, if the fence refused the write. */
  readonly token?: number
  readonly timeMs: number
  readonly hasGarbage?: boolean
}

export type Contents = readonly (readonly [id: string, size: number])[]

/** Content that is stored except for its last chunk. The commit writes that, so a small blob takes one statement. */
export interface Written {
  readonly size: number
  readonly etag: string
  /** The trailing arguments of the committing statement. */
  readonly values: readonly unknown[]
}

const chunksPerRead = 4

/** Runs statements on PostgreSQL's blob tables, with retries. It holds no connection between two chunks. */
export class BlobTables {
  readonly #tables: BlockTables
  readonly #purger: Purger

  constructor(tables: BlockTables, closing: AbortSignal) {
    this.#tables = tables
    this.#purger = new Purger(tables, 'blob_purge', closing)
  }

  /** Runs a query. Returns no rows while the tables do not exist. */
  select<Found>(call: BlobCall, statement: Statement): Promise<Found[]> {
    return this.#retrying(call, async () =>
      (await this.#tables.exist()) ? ((await this.#tables.run(statement, call.signal)) as Found[]) : [],
    )
  }

  /** Calls the SQL function `name`, which changes a blob. It is retried only after a failure that changed nothing. */
  async change(call: BlobCall, name: string, values: readonly unknown[]): Promise<ChangeReply> {
    await this.#retrying(call, () => this.#tables.create())
    call.commit()
    const send = (): Promise<ChangeReply> => this.#tables.call(name, values, call.signal)
    const reply = await this.#retrying(call, send, false)
    if (reply.hasGarbage === true) this.#purger.wake()
    return reply
  }

  /** Stores `body` in chunks, and discards them if `commit` fails. */
  async write<T>(
    call: BlobCall,
    body: BlobBody,
    md5: boolean | undefined,
    commit: (written: Written) => Promise<T>,
  ): Promise<T> {
    const id = randomId(this.#tables.access.world, 15)
    const source = tagged(call.taking(chunksOf(body)), md5, id)
    await this.#retrying(call, () => this.#tables.create())
    let chunksSent = 0
    let last: Buffer = Buffer.alloc(0)
    try {
      for await (const { bytes, isLast } of piecesOf(source.chunks, chunkBytes)) {
        last = bytes
        if (isLast) break
        const values = [id, chunksSent, crc32(bytes), bytes]
        chunksSent++
        await this.#retrying(call, () => this.#tables.call('blob_chunk', values, call.signal))
      }
      const size = chunksSent * chunkBytes + last.length
      const etag = source.etag()
      return await commit({ size, etag, values: [size, etag, id, chunksSent, crc32(last), last] })
    } catch (error) {
      // If this fails too, the chunks expire after a day.
      if (chunksSent > 0)
        await this.#tables.call('blob_discard', [id]).then(
          () => this.#purger.wake(),
          () => {},
        )
      throw error
    }
  }

  /** Yields a blob's bytes from `start` up to `end`, and verifies each chunk. `contents` lists the blob's parts. */
  async *read(
    call: BlobCall,
    key: string,
    contents: Contents,
    start: number,
    end: number,
  ): AsyncGenerator<Uint8Array> {
    const text = `select crc, data from ${this.#tables.access.place.schema}.blob_chunks where content = $1 and number >= $2 and number < $3 order by number`
    let partStart = 0
    for (const [id, size] of contents) {
      const stop = Math.min(size, end - partStart)
      for (let at = Math.max(0, start - partStart); at < stop;) {
        const first = Math.floor(at / chunkBytes)
        const next = Math.min(first + chunksPerRead, Math.ceil(stop / chunkBytes))
        const rows = await this.select<{ crc: number; data: Buffer }>(call, {
          text,
          values: [id, first, next],
        })
        if (rows.length < next - first)
          throw refusal('not-found', `blob ${key} was replaced or deleted while it was being read`)
        for (const { crc, data } of rows) {
          if (crc32(data) !== crc)
            throw refusal('corrupt', `blob ${key} has a checksum mismatch at byte ${partStart + at}`)
          const piece = data.subarray(at % chunkBytes).subarray(0, stop - at)
          at += piece.length
          yield piece
        }
      }
      partStart += size
    }
  }

  #retrying<T>(call: BlobCall, attempt: () => Promise<T>, isIdempotent = true): Promise<T> {
    const mayRepeat = (cause: unknown): boolean => {
      const error = asAlthingError(cause)
      return mayPass(error) && (isIdempotent || error.outcome === 'none')
    }
    call.step()
    const rules = { timeoutMs: Infinity, backoff: callBackoff, mayRepeat, signal: call.signal }
    return retry(this.#tables.access.world, attempt, rules)
  }
}
