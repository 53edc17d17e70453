import { byteStringFromText, prefixRange } from '../../../core/base/bytes.ts'
import type { Move, Rewrite } from '../../../core/contracts/block-data.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { recordIn } from '../../../core/block/key-operations.ts'
import { nameOfSegment } from '../../../core/block/names.ts'
import type { SavedPosition } from './feed-term.ts'
import { ownPrefix } from './user-prefix.ts'

// Migrates a change feed's position, which is a revision of the old store. A feed that is up to date resumes after
// the copy. Any other loses its position, so that it compares its range with its topic.
export async function movedPosition(kv: KeyValue, move: Move): Promise<Rewrite> {
  const { token, revision, key } = recordIn<SavedPosition>(kv)
  const prefix = nameOfSegment(kv.key.split('/').at(-2) ?? '')
  if (revision !== undefined && key === undefined && (await isUnchanged(prefix, revision, move)))
    return { key: kv.key, record: { token, revision: move.newRevision } }
  move.leave(
    `changes that the feed of ${prefix} has not published: it publishes each key's current value again`,
  )
  return { key: kv.key, record: { token } }
}

/** Whether no key under `prefix` has been written or deleted after revision `since`, or is dropped by the move. */
async function isUnchanged(prefix: string, since: number, move: Move): Promise<boolean> {
  const range = prefixRange(byteStringFromText(prefix))
  let deletedCount = 0
  for await (const { key, modRevision, lease } of move.keys(range)) {
    if (key.startsWith(ownPrefix)) continue
    if (modRevision > since || (lease !== 0 && !(await move.copies([key])).has(key))) return false
    deletedCount--
  }
  try {
    for await (const { key } of move.keys(range, since)) if (!key.startsWith(ownPrefix)) deletedCount++
  } catch (error) {
    if (isAlthingError(error, 'compacted') || isAlthingError(error, 'future-revision')) return false
    throw error
  }
  return deletedCount === 0
}
