import { bytesFromText, prefixRange } from '../../../core/base/bytes.ts'
import { kvsOf, writtenAt } from '../../../core/block/key-operations.ts'
import { noSuchUpload } from '../../../core/contracts/blob-arguments.ts'
import { type AlthingError, refusal, unchanged } from '../../../core/contracts/errors.ts'
import type { Compare, Operation, Store, TxnReply } from '../../../core/contracts/store.ts'
import { staleFence } from '../blob-rules.ts'
import { abandonedAfterMs, endOfWrite } from './abandoned-writes.ts'
import { jsonOf } from './block-catalog.ts'
import { blobKeys, type BlockList, type BlockRecord, type OpenRecord } from './block-record.ts'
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

// A blob write or multipart upload in flight on a cluster. It has an "open" key in the store, under its random
// `content` id. Its transactions succeed only while that key exists and its fencing token, if any, is current.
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
      for (let rest = chunk; rest.byteLength > 0;) {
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

  // Commits `then` and resolves to `undefined`. If `compare` fails, resolves to the replies of `reads` instead.
  // Rejects if the write has ended or its token is stale.
  async transact(
    compare: readonly Compare[],
    then: readonly Operation[],
    reads: readonly Operation[] = [],
  ): Promise<TxnReply['replies'] | undefined> {
    const { fence, signal, timeoutMs } = this.#call
    const fenceKey = fence && blobKeys.fence(fence.name)
    const keys = [blobKeys.open(this.content), ...(fenceKey === undefined ? [] : [fenceKey])]
    // Guess that the fence was never raised. A failed transaction reads its real revision for the next try.
    for (let fenceRevision = 0; ;) {
      const guards = [this.#isOpen()]
      if (fenceKey !== undefined) guards.push(writtenAt(fenceKey, fenceRevision))
      const request = {
        compare: [...guards, ...compare],
        then,
        else: [...keys.map((key) => ({ op: 'range', key }) as const), ...reads],
      }
      const { succeeded, replies } = await this.#store.txn(request, { signal, timeoutMs })
      if (succeeded) return undefined
      if (kvsOf({ replies }).length === 0) throw this.#endedError()
      const raised = fence && kvsOf({ replies }, 1)[0]
      const greatest = raised === undefined ? 0 : Number(jsonOf(raised))
      if (fence !== undefined && greatest > fence.token) throw staleFence(fence, greatest)
      if ((raised?.modRevision ?? 0) === fenceRevision) return replies.slice(keys.length)
      fenceRevision = raised?.modRevision ?? 0
    }
  }

  /** Deletes the write, or one part, unless it has committed. If this fails, the leader cleans up later. */
  giveUp(part?: string): void {
    const { content } = this
    const then = part === undefined ? endOfWrite(content) : [droppingPart(content, part)]
    this.#store.txn({ compare: [this.#isOpen()], then }).catch(() => {})
  }

  #isOpen(): Compare {
    return { target: 'createRevision', key: blobKeys.open(this.content), op: '>', value: 0 }
  }

  /** Records finished blocks. Rewriting the write's key also tells the leader that it is not abandoned. */
  async #touch(records: readonly BlockRecord[]): Promise<void> {
    this.#touchedAtMs = this.#call.world.clock.monotonicMs()
    const heartbeat = putting(blobKeys.open(this.content), this.record)
    await this.transact([], [heartbeat, ...records.map(putBlockRecord)]).catch(unchanged)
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
