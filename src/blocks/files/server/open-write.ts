import { bytesFromText, prefixRange } from '../../../core/base/bytes.ts'
import { noSuchUpload } from '../../../core/contracts/blob-arguments.ts'
import { type AlthingError, refusal, withOutcome } from '../../../core/contracts/errors.ts'
import type { Compare, Operation, Store, TxnReply } from '../../../core/contracts/store.ts'
import { abandonedAfterMs, endOfWrite } from './abandoned-writes.ts'
import { jsonOf } from './block-catalog.ts'
import { blobKeys, type BlockList, type BlockRecord, type OpenRecord } from './block-record.ts'
import { staleFence } from './stale-fence.ts'
import { BlockWriter, type WriteCall } from '../adapters/cluster/block-writer.ts'

export interface Written {
  readonly size: number
  readonly blocks: BlockList
  /** The operation that records the last block. It belongs in the transaction that commits the bytes. */
  readonly last: readonly Operation[]
}

export function putting(key: string, value: unknown): Operation {
  return { op: 'put', key, value: bytesFromText(JSON.stringify(value)) }
}

/** A blob write or upload in flight. Its transactions succeed only while its key exists and its token is current. */
export class OpenWrite {
  readonly content: string
  readonly record: OpenRecord
  readonly #store: Store
  readonly #call: WriteCall
  #touchedAtMs: number

  constructor(store: Store, call: WriteCall, content: string, record: OpenRecord) {
    this.#store = store
    this.#call = call
    this.content = content
    this.record = record
    this.#touchedAtMs = call.world.clock.monotonicMs()
  }

  /** Stores the chunks as blocks with the ids `CONTENT.part.N`. */
  async write(part: string, chunks: AsyncIterable<Uint8Array>): Promise<Written> {
    const records: BlockRecord[] = []
    let writer: BlockWriter | undefined
    for await (const chunk of chunks) {
      for (let rest = chunk; rest.byteLength > 0; ) {
        if (writer?.isFull === true) {
          records.push(await writer.finish())
          await this.#touch(records.slice(-1))
          writer = undefined
        }
        writer ??= await BlockWriter.open(this.#call, `${this.content}.${part}.${records.length}`)
        rest = await writer.add(rest)
      }
      if (this.#call.world.clock.monotonicMs() - this.#touchedAtMs > abandonedAfterMs / 6)
        await this.#touch([])
    }
    if (writer !== undefined) records.push(await writer.finish())
    return {
      size: records.reduce((sum, { size }) => sum + size, 0),
      blocks: records.map(({ id, size }) => [id.slice(this.content.length), size]),
      last: records.slice(-1).map(putBlockRecord),
    }
  }

  /** Resolves to `undefined` on success, or to the `reads` if `compare` failed. Rejects if ended or fenced off. */
  async transact(
    compare: readonly Compare[],
    then: readonly Operation[],
    reads: readonly Operation[] = [],
  ): Promise<TxnReply['replies'] | undefined> {
    const { fence, signal, timeoutMs } = this.#call
    const open = blobKeys.open(this.content)
    const keys = fence === undefined ? [open] : [open, blobKeys.fence(fence.name)]
    for (let fenceRevision = 0; ; ) {
      const guards: Compare[] = [{ target: 'createRevision', key: open, op: '>', value: 0 }]
      if (keys[1] !== undefined)
        guards.push({ target: 'modRevision', key: keys[1], op: '=', value: fenceRevision })
      const request = {
        compare: [...guards, ...compare],
        then,
        else: [...keys.map((key) => ({ op: 'range', key }) as const), ...reads],
      }
      const { succeeded, replies } = await this.#store.txn(request, { signal, timeoutMs })
      if (succeeded) return undefined
      const [opened, raised] = replies.map((reply, i) =>
        reply.op === 'range' && i < keys.length ? reply.kvs[0] : undefined,
      )
      if (opened === undefined) throw this.#endedError()
      const greatest = raised === undefined ? 0 : Number(jsonOf(raised))
      if (fence !== undefined && greatest > fence.token) throw staleFence(fence, greatest)
      if ((raised?.modRevision ?? 0) === fenceRevision) return replies.slice(keys.length)
      fenceRevision = raised?.modRevision ?? 0
    }
  }

  /** Deletes the write, or one part, unless it has committed. If this fails, the leader cleans up later. */
  giveUp(part?: string): void {
    const { content } = this
    const isOpen = { target: 'createRevision', key: blobKeys.open(content), op: '>', value: 0 } as const
    const then = part === undefined ? endOfWrite(content) : [droppingPart(content, part)]
    this.#store.txn({ compare: [isOpen], then }).catch(() => {})
  }

  async #touch(records: readonly BlockRecord[]): Promise<void> {
    this.#touchedAtMs = this.#call.world.clock.monotonicMs()
    await this.transact(
      [],
      [putting(blobKeys.open(this.content), this.record), ...records.map(putBlockRecord)],
    ).catch((error: AlthingError) => {
      throw withOutcome(error, 'none')
    })
  }

  #endedError(): AlthingError {
    if (this.record.isUpload) return noSuchUpload(this.content)
    return refusal('timeout', `the write of ${this.record.key} was aborted after an hour without progress`)
  }
}

/** Deletes the blocks of one attempt to write a part. */
export function droppingPart(content: string, part: string): Operation {
  return { op: 'delete', ...prefixRange(blobKeys.block(`${content}.${part}.`)) }
}

function putBlockRecord(record: BlockRecord): Operation {
  return putting(blobKeys.block(record.id), record)
}
