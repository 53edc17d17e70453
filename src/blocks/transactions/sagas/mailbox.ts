import { prefixRange } from '../../../core/base/bytes.ts'
import { deleteKey, putJson, recordIn, writtenAt } from '../../../core/block/key-operations.ts'
import { byCreation, readWholeRange } from '../../../core/block/range-pages.ts'
import type { Compare, KeyValue, Operation } from '../../../core/contracts/store.ts'
import type { SagaParts } from './saga-parts.ts'
import { keys, type SagaRecord, signalsIn } from './saga-record.ts'

/** A signal, or the end of a child. */
export interface Mail {
  readonly signal?: string
  /** JSON text. */
  readonly value?: string
  /** The child did not complete. */
  readonly error?: string
}

/** Leaves room in the transaction of the next commit. */
const takenMax = 32

export const mailKey = (path: string, id: string): string => `${keys.mail}${path}/${id}`

export const mailRange = (path: string): { key: string; end: string } => prefixRange(mailKey(path, ''))

export function putMail(path: string, id: string, mail: Mail): Operation[] {
  return [putJson(mailKey(path, id), mail), putJson(keys.mailboxes + path, 0)]
}

export function deleteMailbox(path: string): Operation[] {
  return [
    deleteKey(keys.signals + path),
    deleteKey(keys.mailboxes + path),
    { op: 'delete', ...mailRange(path) },
  ]
}

/** The job that comes with a mail is named after it, and has nothing to do once the mail is gone. */
export const jobOfMail = (mail: string, unique: string): string => `${unique}.${mail}`

export const mailOfJob = (job: string): string | undefined => /^[\da-f-]{36}\.(.+)$/.exec(job)?.[1]

/** The mail of one saga, oldest first, as its worker last read it. A mail leaves the store with the commit of the step that took it. */
export class Mailbox {
  /** Deletions for the next commit. */
  readonly taken: Operation[] = []
  readonly #parts: SagaParts
  readonly #path: string
  readonly #record: SagaRecord
  /** A read that began before their deletion still has them. */
  readonly #takenIds = new Set<string>()
  #mails = new Map<string, Mail>()
  #oldSignals = new Map<string, string>()
  #seenRevision = 0
  #readRevision = 0
  #oldRevision = 0

  constructor(parts: SagaParts, path: string, record: SagaRecord) {
    this.#parts = parts
    this.#path = path
    this.#record = record
  }

  get exists(): boolean {
    return this.#seenRevision + this.#oldRevision > 0
  }

  get hasOldSignals(): boolean {
    return this.#oldSignals.size > 0
  }

  /** No more can be taken before the next commit. */
  get isFull(): boolean {
    return this.taken.length >= takenMax
  }

  /** No mail has come since it was last seen. */
  get isUnchanged(): Compare[] {
    const path = this.#path
    return [
      writtenAt(keys.mailboxes + path, this.#seenRevision),
      writtenAt(keys.signals + path, this.#oldRevision),
    ]
  }

  see(mailbox: KeyValue | undefined): void {
    this.#seenRevision = mailbox?.modRevision ?? 0
  }

  /** One at a time. */
  async read(): Promise<void> {
    const { reads, store } = this.#parts
    const path = this.#path
    const [mailbox, signals] = await reads.read([keys.mailboxes + path, keys.signals + path])
    const revision = mailbox?.modRevision ?? 0
    if (revision !== this.#readRevision) {
      const range = mailRange(path)
      const { kvs } = await readWholeRange(store, range)
      const mails = byCreation(kvs).map((kv) => [kv.key.slice(range.key.length), recordIn<Mail>(kv)] as const)
      this.#mails = new Map(mails.filter(([id]) => !this.#takenIds.has(id)))
    }
    this.#oldSignals = signalsIn(signals)
    this.#oldRevision = signals?.modRevision ?? 0
    this.#readRevision = this.#seenRevision = revision
  }

  /** Each with its id. That of an old signal is empty. */
  *[Symbol.iterator](): Generator<readonly [string, Mail]> {
    for (const [signal, value] of this.#oldSignals)
      if (this.#record.takenSignals?.includes(signal) !== true) yield ['', { signal, value }]
    yield* this.#mails
  }

  hasSignal(name: string): boolean {
    for (const [, { signal }] of this) if (signal === name) return true
    return false
  }

  take(id: string, { signal = '' }: Mail): void {
    if (id === '') this.#record.takenSignals = [...(this.#record.takenSignals ?? []), signal]
    else {
      this.#mails.delete(id)
      this.#takenIds.add(id)
      this.taken.push(deleteKey(mailKey(this.#path, id)))
    }
  }
}
