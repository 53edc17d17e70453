// The blocks of blobs in a backup. Each `data` block holds a part of one:
//
//     u32 size of the block | u32 offset of the part | id of the block, ended by a line feed | bytes
//
// A part without bytes says that they could not be read.
import type { KeyValue } from '../../../core/contracts/store.ts'
import type { StoreState } from '../../../core/model/snapshot.ts'
import { chunkBytes } from '../adapters/checked-chunks.ts'
import { isBlockRecord, jsonOf } from './block-catalog.ts'
import { blobKeys, blockIdForm, type BlockRecord } from './block-record.ts'
import { keysWithPrefix } from '../../../cluster/backup/backup-state.ts'

/** The blocks of all blobs, as the cluster's own group lists them. */
export interface BackupBlocks {
  readonly blocks: number
}

export interface SavedBlocks extends BackupBlocks {
  /** Of the whole ones. */
  readonly bytes: number
  /** Blocks that could not be read whole. Only a `serializable` backup goes on without them. */
  readonly lacking: number
}

export interface BlockPart {
  readonly id: string
  readonly size: number
  /** A multiple of a chunk's size. */
  readonly offset: number
  readonly bytes: Uint8Array
}

const numberBytes = 8

/** The blocks that a state of the cluster's own group lists. */
export function blocksIn({ keys: { current } }: StoreState): BlockRecord[] {
  return keysWithPrefix(current, blobKeys.block('')).flatMap((key) => {
    const record = jsonOf(current.get(key) as KeyValue)
    return isBlockRecord(record) && key === blobKeys.block(record.id) ? [record] : []
  })
}

export function encodeBlockPart(
  { id, size }: BlockRecord,
  offset: number,
  chunks: readonly Uint8Array[],
): Uint8Array {
  const numbers = Buffer.alloc(numberBytes)
  numbers.writeUInt32LE(size, 0)
  numbers.writeUInt32LE(offset, 4)
  return Buffer.concat([numbers, Buffer.from(`${id}\n`), ...chunks])
}

/** Throws for what {@link encodeBlockPart} has not made. The id becomes the name of a file. */
export function decodeBlockPart(data: Uint8Array): BlockPart {
  const buffer = Buffer.from(data.buffer, data.byteOffset, data.byteLength)
  const idEnd = buffer.indexOf('\n', numberBytes)
  const id = idEnd < 0 ? '' : buffer.toString('latin1', numberBytes, idEnd)
  if (!blockIdForm.test(id)) throw new Error('the backup is damaged: a chunk of file data has no block ID')
  const part = {
    id,
    size: buffer.readUInt32LE(0),
    offset: buffer.readUInt32LE(4),
    bytes: buffer.subarray(idEnd + 1),
  }
  if (part.offset % chunkBytes !== 0 || part.offset + part.bytes.length > part.size)
    throw new Error(`the backup is damaged: a chunk of data block ${id} is out of order`)
  return part
}

/** Finds the blocks of which all parts follow each other. */
export class BlocksTally {
  /** Their sizes, by id. */
  readonly whole = new Map<string, number>()
  readonly #head: BackupBlocks
  #bytes = 0
  #reached = { id: '', offset: 0 }

  constructor(head: BackupBlocks) {
    this.#head = head
  }

  get saved(): SavedBlocks {
    const { blocks } = this.#head
    return { blocks, bytes: this.#bytes, lacking: blocks - this.whole.size }
  }

  add(data: Uint8Array): void {
    const { id, size, offset, bytes } = decodeBlockPart(data)
    if (this.whole.has(id))
      throw new Error(`the backup is damaged: data block ${id} has data beyond its declared length`)
    if (offset !== (this.#reached.id === id ? this.#reached.offset : 0)) return
    this.#reached = { id, offset: offset + bytes.length }
    if (this.#reached.offset < size) return
    this.whole.set(id, size)
    this.#bytes += size
  }
}
