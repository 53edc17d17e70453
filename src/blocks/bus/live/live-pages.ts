// Reads and writes the pages of a live stream: the older chunks, which are no longer in its head key.
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { sortable } from '../../../core/block/expiry.ts'
import { putJson, recordIn } from '../../../core/block/key-operations.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import type { CallOptions, Operation, Store } from '../../../core/contracts/store.ts'
import { inChunks } from '../../../core/messages/in-chunks.ts'
import { chunksField, type Head, pageIn, pageKey, piecesRange, withChunks } from './live-records.ts'

/** A larger chunk is stored in pieces. */
export const maxInlineBytes = 128 * 1024
const pieceChars = 96 * 1024
const pagesPerRead = 16

/** The writes that store chunks, given as JSON, from position `start`. Each may fill a transaction. */
export function* pageWrites(
  id: string,
  start: number,
  texts: readonly string[],
  lease: number,
): Generator<Operation> {
  for (const page of inChunks(texts, Buffer.byteLength, { bytesMax: maxInlineBytes })) {
    const [text = ''] = page
    const key = pageKey(id, start + page.length)
    if (Buffer.byteLength(text) <= maxInlineBytes)
      yield { op: 'put', key, value: withChunks({ start }, chunksField(page)), lease }
    else
      for (let at = 0; at < text.length; at += pieceChars)
        yield putJson(piecesRange(id, start).key + sortable(at), text.slice(at, at + pieceChars), lease)
    start += page.length
  }
}

/** Reads the next chunks from `position`, which is before `head.start`. Returns none if they have expired. */
export async function olderChunks(
  store: Store,
  head: Head,
  position: number,
  options: CallOptions,
  limit = pagesPerRead,
): Promise<unknown[]> {
  const range = { key: pageKey(head.id, position + 1), end: pageKey(head.id, head.start + 1) }
  const chunks: unknown[] = []
  for (const kv of (await store.range({ ...range, limit, skipCount: true }, options)).kvs) {
    const page = pageIn(kv)
    const skipped = position + chunks.length - page.start
    if (skipped < 0) break
    for (const chunk of page.chunks.slice(skipped)) chunks.push(chunk)
  }
  // If no page has the position, the chunk may be a large one, which is stored in pieces.
  if (chunks.length > 0) return chunks
  const { kvs } = await readWholeRange(store, piecesRange(head.id, position), options)
  return kvs.length === 0 ? [] : [parseExactJson(kvs.map(recordIn<string>).join(''))]
}

/** Returns `undefined` if the chunks have expired. */
export async function allChunks(
  store: Store,
  head: Head,
  options: CallOptions,
): Promise<unknown[] | undefined> {
  let older: unknown[] = []
  while (older.length < head.start) {
    const more = await olderChunks(store, head, older.length, options, 16 * pagesPerRead)
    if (more.length === 0) return undefined
    older = older.concat(more)
  }
  return older.concat(head.chunks)
}
