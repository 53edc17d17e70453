// The format of blob data in a backup. Each `data` record holds a part of one block:
//
//     u32 size of the block | u32 offset of the part | id of the block, ended by a line feed | bytes
//
// A part without bytes means that they could not be read.
import type { KeyValue } from '../../../core/contracts/store.ts'
import type { StoreState } from '../../../core/model/snapshot.ts'
import { chunkBytes } from '../adapters/checked-chunks.ts'
import { isBlockRecord, jsonOf } from './block-catalog.ts'
import { blobKeys, blockIdForm, type BlockRecord } from './block-record.ts'
import { keysWithPrefix } from '../../../cluster/backup/backup-state.ts'

/** The header of the backup's section: the number of blocks that the default store lists. */
export interface BackupBlocks {
  readonly blocks: number
}

export interface SavedBlocks extends BackupBlocks {
  /** The total size of the complete blocks. */
  readonly bytes: number
  /** The number of blocks that could not be read in full. Only a `serializable` backup continues without them. */
  readonly lacking: number
}

export interface BlockPart {
  readonly id: string
  readonly size: number
  /** The offset in the block, a multiple of the chunk size. */
  readonly offset: number
  readonly bytes: Uint8Array
}

const numberBytes = 8

/** The blocks that a snapshot of the default store lists. */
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

/** Throws for malformed data. The id is validated because it becomes a file name. */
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

/** Tracks which blocks of a backup are complete: all their parts are present, in order. */
export class BlocksTally {
  /** The sizes of the complete blocks, by id. */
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
