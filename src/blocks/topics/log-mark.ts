// A log that is separate from the store carries a mark, which names the copy of the store that owns it. This keeps a
// cloned store away from the original's log. See `docs/design/restores.md#a-separate-log-carries-a-mark-of-its-owner`.
import { putJson, readKeys, recordIn } from '../../core/block/key-operations.ts'
import { diverged } from '../../core/block/pairing.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Log } from '../../core/contracts/log.ts'
import type { Store } from '../../core/contracts/store.ts'
import { writersPrefix } from './topic-keys.ts'

interface Mark {
  /** The owning store's incarnation: an id that tells its restored or cloned copies apart. Empty for an original. */
  readonly copy: string
  /** The log's latest addresses and server names. A log with none of them is a clone that inherited the mark. */
  readonly names: readonly string[]
}

/** Holds the ID under which this store writes its notes in the log, so that unrelated stores can share a topic. */
export const notesKey = `${writersPrefix}logs/@notes`
export const logRemedy = 'Give a clone a log of its own. If the original is gone, run `althing topics adopt`'
/** Keeps a mark within the 4 KiB that Kafka allows a note. */
const maxNames = { servers: 8, all: 16, length: 200 }

const addressKeyOf = (place = ''): string => `${writersPrefix}logs/${encodeURIComponent(place).slice(0, 400)}`
export const copyOf = async (store: Store) => (await store.control?.incarnation?.())?.copy ?? ''

/** Records in the store that this copy uses the log at `place`. The record protects a log that has no mark. */
export async function noteAddress(store: Store, place: string): Promise<void> {
  await store.txn({ then: [putJson(addressKeyOf(place), await copyOf(store))] })
}

/** Rejects with `conflict` if another copy of the store owns the log. Returns whether its address is recorded. */
export async function checkOwner(
  store: Store,
  log: Log,
  onUnreadable: (error: unknown) => void,
): Promise<boolean> {
  const [copy, [id, addressRecord]] = await Promise.all([
    copyOf(store),
    readKeys(store, [notesKey, addressKeyOf(log.place)]),
  ])
  if (copy === '') return addressRecord !== undefined
  const isNoted = addressRecord !== undefined && recordIn(addressRecord) === copy
  const found =
    id &&
    (await readMark(log, recordIn(id)).catch((error: unknown) => {
      // Publishing needs no access to the mark.
      if (!isNoted && !isAlthingError(error, 'permission-denied')) throw error
      onUnreadable(error)
      return undefined
    }))
  // A mark decides, if it names this log. Without one, a log with topics belongs to the copy that recorded it.
  const isTaken = found?.mark
    ? found.mark.copy !== copy && found.mark.names.some((name) => found.names.includes(name))
    : addressRecord !== undefined && !isNoted && (await log.topics()).length > 0
  if (isTaken) throw diverged(`the log at ${log.place} belongs to another copy of this store. ${logRemedy}`)
  return isNoted
}

/** Updates the mark, unless it is another copy's. On Kafka, the first mark is attached to `topic`. */
export async function markLog(store: Store, log: Log, id: string, topic: string): Promise<void> {
  const [copy, { notes, topics, mark, names }] = await Promise.all([copyOf(store), readMark(log, id)])
  const known = mark?.copy === copy ? mark.names : []
  const isTaken = copy !== '' && mark?.copy !== copy && mark?.names.some((name) => names.includes(name))
  if (isTaken || names.every((name) => known.includes(name))) return
  const next: Mark = { copy, names: [...new Set([...names, ...known])].slice(0, maxNames.all) }
  await notes?.write(topics.length > 0 ? topics : [topic], JSON.stringify(next))
}

async function readMark(log: Log, id: string) {
  const notes = (log.shared ?? log).notes?.(`${id}-owner`)
  const [texts = new Map<string, string>(), servers = []] = await Promise.all([
    notes?.read(),
    notes?.serverNames?.(),
  ])
  const [text] = texts.values()
  const names = [log.place ?? '', ...servers.toSorted().slice(0, maxNames.servers)]
  return {
    notes,
    topics: [...texts.keys()],
    mark: text ? (JSON.parse(text) as Mark) : undefined,
    names: names.map((name) => name.slice(0, maxNames.length)),
  }
}
