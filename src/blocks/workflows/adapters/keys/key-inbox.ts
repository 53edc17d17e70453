// A run's inbox in the keys: one key for each entry, ordered by create revision, and a "mailbox" key that every send
// overwrites with its entry's id. A large entry is a stub, whose content is in the parts of an "attachment".
import { prefixRange } from '../../../../core/base/bytes.ts'
import { digestOf } from '../../../../core/block/digest.ts'
import { deleteKey, isPresent, putJson, recordIn, writtenAt } from '../../../../core/block/key-operations.ts'
import { byCreation, readWholeRange } from '../../../../core/block/range-pages.ts'
import type { SharedReads } from '../../../../core/block/shared-reads.ts'
import type {
  CallOptions,
  Compare,
  KeyValue,
  Operation,
  RangeRequest,
  Store,
} from '../../../../core/contracts/store.ts'
import { isLarge } from '../../model/values.ts'
import type { InboxEntry, InboxReader, StoredSignal, TaskStart } from '../../storage/run-store.ts'
import type { Write } from '../../storage/keyed-jobs.ts'
import { keys } from './run-keys.ts'
import { joinParts, partsOf } from './value-parts.ts'

export interface KeyedSignal extends StoredSignal {
  /** The id under which the whole of a large entry is stored. */
  readonly attachment?: string
}

export interface KeyedTaskStart extends TaskStart {
  readonly inboxRevision: number
}

/** A further request costs about as much as reading this many entries again. */
const entriesPerRequest = 32
/** An inbox's signals are counted only after this many writes of its mailbox. One write may bring dozens. */
const countedFrom = 16

export const entryKey = (path: string, id: string): string => `${keys.mail}${path}/${id}`

export const inboxRange = (path: string): { key: string; end: string } => prefixRange(entryKey(path, ''))

const attachmentRange = (path: string, id: string): { key: string; end: string } =>
  prefixRange(`${keys.attachments}${path}/${id}/`)

export function putSignal(path: string, id: string, signal: KeyedSignal): Operation[] {
  return [putJson(entryKey(path, id), signal), putJson(keys.mailboxes + path, id)]
}

export function deleteSignal(path: string, id: string, { attachment }: KeyedSignal): Operation[] {
  const entry = deleteKey(entryKey(path, id))
  return attachment ? [entry, { op: 'delete', ...attachmentRange(path, attachment) }] : [entry]
}

export function deleteInbox(path: string): Operation[] {
  return [
    deleteKey(keys.signals + path),
    deleteKey(keys.mailboxes + path),
    { op: 'delete', ...inboxRange(path) },
    { op: 'delete', ...prefixRange(`${keys.attachments}${path}/`) },
  ]
}

export function needsAttachment({ signal, value = '', start }: StoredSignal): boolean {
  return isLarge(signal === undefined ? value : (start?.input ?? ''))
}

/** Stores a large entry in parts. The write that it returns requires that the recipient's end has not deleted them. */
export async function attachSignal(
  store: Store,
  { path, id, signal: whole }: { readonly path: string; readonly id: string; readonly signal: StoredSignal },
  attachment: string,
): Promise<Write> {
  const parts = putParts(path, attachment, whole)
  // The recipient's end deletes all parts at once, so the first part stands for all.
  const compare = parts.slice(0, 1).map(({ key }) => isPresent(key))
  for (const [part, put] of parts.entries()) {
    const guards = [isPresent(keys.open + path), ...(part === 0 ? [] : compare)]
    const then = [put, putJson(keys.mailboxes + path, 0)]
    if ((await store.txn({ compare: guards, then })).succeeded) continue
    // The run has ended. Requiring the missing part makes the caller's commit fail too.
    compare.push(isPresent(put.key))
    break
  }
  return { compare, then: putSignal(path, id, stubOf(whole, attachment)) }
}

/** A large entry with its parts, for a store that nobody uses yet. */
export function putAttached(path: string, id: string, whole: StoredSignal): Operation[] {
  const attachment = digestOf(id).slice(0, 32)
  return [...putParts(path, attachment, whole), ...putSignal(path, id, stubOf(whole, attachment))]
}

function putParts(path: string, attachment: string, whole: StoredSignal): Operation[] {
  const { key } = attachmentRange(path, attachment)
  return partsOf(JSON.stringify(whole)).map((part, i) => putJson(key + String(i).padStart(4, '0'), part))
}

/** The small entry that refers to an attachment. For the end of a child, `@` stands in for its large result. */
function stubOf({ signal, value = '' }: StoredSignal, attachment: string): KeyedSignal {
  return { signal, value: signal === undefined ? '@' : value, attachment }
}

export class KeyInbox implements InboxReader {
  named = new Map<string, string>()
  readonly #store: Store
  readonly #reads: SharedReads
  readonly #path: string
  // The mailbox's revision and version (its count of writes), as last seen, and as of the last `read`.
  #seenRevision = 0
  #seenVersion = 0
  #readRevision = 0
  #readVersion = 0
  #namedRevision = 0

  constructor(store: Store, reads: SharedReads, path: string) {
    this.#store = store
    this.#reads = reads
    this.#path = path
  }

  get exists(): boolean {
    return this.#seenRevision + this.#namedRevision > 0
  }

  get hasUnread(): boolean {
    return this.#seenRevision !== this.#readRevision
  }

  get isUnchanged(): Compare[] {
    const path = this.#path
    return [
      writtenAt(keys.mailboxes + path, this.#seenRevision),
      writtenAt(keys.signals + path, this.#namedRevision),
    ]
  }

  see(task: TaskStart): void {
    this.#seenRevision = (task as KeyedTaskStart).inboxRevision
  }

  seeKeys(mailbox: KeyValue | undefined, named: KeyValue | undefined): this {
    this.named = new Map(named && recordIn<[string, string][]>(named))
    this.#namedRevision = named?.modRevision ?? 0
    this.#seenRevision = mailbox?.modRevision ?? 0
    this.#seenVersion = mailbox?.version ?? 0
    return this
  }

  async holds(count: number, options?: CallOptions): Promise<boolean> {
    if (this.#seenVersion < countedFrom) return false
    const range = { ...prefixRange(entryKey(this.#path, 'signal-')), countOnly: true }
    return (await this.#store.range(range, options)).count >= count
  }

  async read(heldCount: number, isKnown: (id: string) => boolean): Promise<InboxEntry[]> {
    const path = this.#path
    const entries = [] as InboxEntry[]
    const [mailbox, named] = await this.#reads.read([keys.mailboxes + path, keys.signals + path])
    if (mailbox !== undefined && mailbox.modRevision !== this.#readRevision) {
      const prefix = entryKey(path, '')
      const ids = await this.#newIds(mailbox, Math.ceil(heldCount / entriesPerRequest))
      const prefixes = ids === undefined ? [prefix] : [...ids].map((id) => prefix + id)
      const reads = prefixes.map((each) => readWholeRange(this.#store, prefixRange(each)))
      for (const kv of byCreation((await Promise.all(reads)).flatMap(({ kvs }) => kvs))) {
        const id = kv.key.slice(prefix.length)
        if (!isKnown(id)) entries.push([id, await this.#unpack(recordIn(kv))])
      }
      this.#readVersion = mailbox.version
    }
    this.#readRevision = this.seeKeys(mailbox, named).#seenRevision
    return entries
  }

  /** The ids of the new entries, from the mailbox's history, or `undefined` if reading the whole inbox is better. */
  async #newIds(mailbox: KeyValue, max: number): Promise<Set<string> | undefined> {
    if (mailbox.version - this.#readVersion > max) return undefined
    const ids = new Set<string>()
    let write: KeyValue | undefined = mailbox
    while (write !== undefined && write.version > this.#readVersion) {
      // A batch of sends writes a list of ids. The part of an attachment writes 0.
      for (const id of [recordIn<unknown>(write)].flat())
        if (typeof id !== 'string' || ids.add(id).size > max) return undefined
      if (write.version === this.#readVersion + 1) return ids
      const before: RangeRequest = { key: write.key, revision: write.modRevision - 1 }
      // The history may be compacted.
      write = (await this.#store.range(before).catch(() => undefined))?.kvs[0]
    }
    return undefined
  }

  async #unpack(signal: KeyedSignal): Promise<KeyedSignal> {
    const { attachment } = signal
    if (attachment === undefined) return signal
    const { kvs } = await readWholeRange(this.#store, attachmentRange(this.#path, attachment))
    return { ...(JSON.parse(joinParts(kvs)) as StoredSignal), attachment }
  }
}
