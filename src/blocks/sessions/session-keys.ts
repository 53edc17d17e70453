import { createHash } from 'node:crypto'
import { type ByteString, type KeySpan, prefixRange } from '../../core/base/bytes.ts'
import { keySegment } from '../../core/block/names.ts'

const root = '/althing/sessions/'

export const ownersPrefix = `${root}owners/`
const recordsPrefix = `${root}records/`
const requestsPrefix = `${root}requests/`

/** Where the sessions of one name are in the store. */
export class SessionKeys {
  readonly #name: string

  constructor(name: string) {
    this.#name = keySegment('name', name)
  }

  get owners(): KeySpan {
    return prefixRange(`${ownersPrefix}${this.#name}/`)
  }

  /** Who has it: on the worker's lease. Its create revision is the epoch. */
  owner(id: string): ByteString {
    return this.owners.key + id
  }

  /** What it is, for the next owner. */
  record(id: string): ByteString {
    return `${recordsPrefix}${this.#name}/${id}`
  }

  /** The parts of a record that one value cannot hold. The record's key then has their number. */
  parts(id: string): KeySpan {
    return prefixRange(`${this.record(id)}/`)
  }

  /** Sessions that a worker is asked to give up. */
  requests(worker: string): KeySpan {
    return prefixRange(`${requestsPrefix}${this.#name}/${worker}/`)
  }

  request(worker: string, id: string): ByteString {
    return this.requests(worker).key + id
  }

  /** The worker is asked to give up all that it has. No id is empty. */
  requestForAll(worker: string): ByteString {
    return this.requests(worker).key
  }
}

/** A session's secret leaves no trace in the store, and none in logs. */
export function sessionIdOf(secret: string): string {
  return createHash('sha256').update(secret).digest('hex').slice(0, 32)
}
