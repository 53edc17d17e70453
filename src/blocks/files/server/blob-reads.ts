import { hostOf } from '../../../core/contracts/address.ts'
import type { BlobLocation } from '../../../core/contracts/blobs.ts'
import { isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { abortedError, retry } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { chunkBytes, chunksIn, within } from '../adapters/checked-chunks.ts'
import { readAhead } from '../adapters/read-ahead.ts'
import { isBlockRecord, jsonOf } from './block-catalog.ts'
import type { BlockLink } from '../adapters/cluster/block-link.ts'
import { BlockReader, windowChunks } from '../adapters/cluster/block-reader.ts'
import { blobKeys, type BlockRecord, isCoded, type ObjectRecord, pieceBytes, whole } from './block-record.ts'

export interface TimedCall {
  readonly signal: AbortSignal | undefined
  readonly timeoutMs: number
}

const maxRecords = 1_024
const windowsAhead = 4
const backoff = { minMs: 50, maxMs: 1_000 }

// Reads a cluster's blobs for one client. A blob is a list of blocks, whose ids are its `content` id plus a suffix.
// The class caches each block's record of where it is stored, and reloads that if the block has moved.
export class BlobReads {
  readonly #world: World
  readonly #store: Store
  readonly #link: BlockLink
  readonly #reader: BlockReader
  readonly #records = new Map<string, Promise<BlockRecord>>()

  constructor(world: World, store: Store, link: BlockLink) {
    this.#world = world
    this.#store = store
    this.#link = link
    this.#reader = new BlockReader(link)
  }

  async *bytes(
    object: ObjectRecord,
    start: number,
    end: number,
    call: TimedCall,
  ): AsyncGenerator<Uint8Array> {
    for await (const chunks of readAhead(this.#windows(object, start, end, call), windowsAhead)) {
      for (const chunk of chunks) {
        if (call.signal?.aborted === true) throw abortedError(call.signal)
        yield chunk
      }
    }
  }

  /** Finds the running hosts that store each byte range of a blob. */
  async locate({ content, blocks }: ObjectRecord, call: TimedCall): Promise<BlobLocation[]> {
    const running = (await this.#link.holders(call)).filter(({ isConnected }) => isConnected)
    const locations: BlobLocation[] = []
    let offset = 0
    for (const [suffix, size] of blocks) {
      const record = await this.#fetch(content + suffix, call)
      // Each data piece of an erasure-coded block holds one contiguous range of it.
      const [first, step] = isCoded(record) ? [0, pieceBytes(size, 0)] : [whole, size]
      for (let at = 0, index = first; at < size; at += step, index++) {
        const intact = record.pieces.filter((piece) => piece.index === index && piece.isDamaged !== true)
        const nodes = running.filter(({ id }) => intact.some(({ node }) => node === id))
        locations.push({
          offset: offset + at,
          length: Math.min(step, size - at),
          hosts: [...new Set(nodes.map(({ address }) => hostOf(address)))],
          zones: [...new Set(nodes.flatMap(({ zone }) => zone ?? []))],
        })
      }
      offset += size
    }
    return locations
  }

  /** Splits a byte range into reads of at most `windowChunks` chunks, each within one block. */
  *#windows(
    { content, blocks }: ObjectRecord,
    start: number,
    end: number,
    call: TimedCall,
  ): Generator<() => Promise<Uint8Array[]>> {
    let blockStart = 0
    for (const [suffix, size] of blocks) {
      const from = Math.max(0, start - blockStart)
      const to = Math.min(size, end - blockStart)
      blockStart += size
      if (from >= to) continue
      for (let first = Math.floor(from / chunkBytes); first < chunksIn(to); first += windowChunks) {
        const count = Math.min(windowChunks, chunksIn(to) - first)
        yield async () => [
          ...within(await this.#read(content + suffix, first, count, call), first * chunkBytes, from, to),
        ]
      }
    }
  }

  /** Retries while nodes are unreachable. Fails for damage that remains after reloading the block's record. */
  #read(id: string, first: number, count: number, call: TimedCall): Promise<Uint8Array[]> {
    const attempt = async (): Promise<Uint8Array[]> => {
      const known = await (this.#records.get(id) ?? this.#fetch(id, call)).catch(() => this.#fetch(id, call))
      try {
        return await this.#reader.read(known, whole, first, count, call.signal)
      } catch (error) {
        if (!isAlthingError(error, 'corrupt') && !isAlthingError(error, 'unavailable')) throw error
        const newest = await this.#fetch(id, call)
        if (JSON.stringify(newest.pieces) === JSON.stringify(known.pieces)) throw error
        return await attempt()
      }
    }
    return retry(this.#world, attempt, {
      ...call,
      backoff,
      mayRepeat: (error) => isAlthingError(error, 'unavailable'),
    })
  }

  #fetch(id: string, call: TimedCall): Promise<BlockRecord> {
    const fetching = this.#store.range({ key: blobKeys.block(id) }, call).then(({ kvs: [kv] }) => {
      if (kv === undefined) throw refusal('not-found', 'the blob was replaced or deleted while it was read')
      const record = jsonOf(kv)
      if (!isBlockRecord(record)) throw refusal('corrupt', `the metadata of block ${id} is malformed`)
      return record
    })
    this.#records.delete(id)
    this.#records.set(id, fetching)
    if (this.#records.size > maxRecords) this.#records.delete(this.#records.keys().next().value as string)
    return fetching
  }
}
