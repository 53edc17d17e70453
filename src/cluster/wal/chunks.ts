import type { GroupId } from '../replication/group-id.ts'
import { type Item, itemBytes } from './items.ts'

/** Items of one group that must share a record. Only the last chunk of a large append has `done`. */
export interface Chunk {
  readonly group: GroupId
  readonly items: readonly Item[]
  readonly bytes: number
  readonly done?: PromiseWithResolvers<void>
}

/** Splits items into chunks of at most `maxBytes`. A larger item gets a chunk of its own. */
export function splitIntoChunks(group: GroupId, items: readonly Item[], maxBytes: number): Chunk[] {
  const chunks: Chunk[] = []
  let gathered: Item[] = []
  let bytes = 0
  for (const item of items) {
    const length = itemBytes(item)
    if (gathered.length > 0 && bytes + length > maxBytes) {
      chunks.push({ group, items: gathered, bytes })
      gathered = []
      bytes = 0
    }
    gathered.push(item)
    bytes += length
  }
  if (gathered.length > 0) chunks.push({ group, items: gathered, bytes })
  return chunks
}
