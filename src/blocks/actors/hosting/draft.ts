import { textFromBytes } from '../../../core/base/bytes.ts'
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { jsonBytes } from '../../../core/base/json-bytes.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { KeyValue, RangeRequest, StoreLimits } from '../../../core/contracts/store.ts'
import { unchangedJson } from '../../../core/contracts/values.ts'
import type { SchemaRecord } from '../actor-keys.ts'
import type { ActorParts } from '../actor-parts.ts'
import type { Cell } from './cell.ts'
import type { OwnerReads } from './owner-reads.ts'
import type { Write } from './write.ts'

/** What methods need of their host. */
export interface TurnRules extends ActorParts {
  readonly limits: StoreLimits
  readonly reads: OwnerReads
  /** Ends the host's term if its lease has lapsed, which fires the signals of all methods. */
  checkLease(): void
  schema(): SchemaRecord | undefined
  /** Every listed host can finish a redo log. */
  allowsRedoLogs(): boolean
  partitionOf(id: string): number
  /** A unique end for a key. Those of one actor increase, also across hosts. */
  nextOrder(from: Cell): string
}

/** Changes that can become keys only once a record has been read, such as appends and the bounds of their list. */
export interface Pending {
  readonly recordKey: string
  apply(record: unknown, write: Write): void
}

export interface DraftOwner {
  /** Throws unless the method may still change its actor. */
  change(what: string): Write
  /** The changes so far. Throws if the method has lost its actor. */
  changes(): Write | undefined
}

const marks = { listed: 1, versioned: 2 }
const maxReadBytes = 64 * 1024 * 1024
const cached = { maxCount: 32, maxBytes: 4_096 }

/** One method's view of the data that is not loaded with its actor. Only a method that uses such data has one. */
export class Draft {
  readonly cell: Cell
  readonly rules: TurnRules
  readonly owner: DraftOwner
  readonly pending = new Set<Pending>()
  readonly #handles = new Map<string, unknown>()
  readonly #loaded = new Map<string, unknown>()
  /** `undefined` for a record that must not be cached. */
  readonly #written = new Map<string, unknown>()
  #marks: number

  constructor(cell: Cell, rules: TurnRules, owner: DraftOwner) {
    this.cell = cell
    this.rules = rules
    this.owner = owner
    this.#marks = cell.marks
  }

  /** A key among the actor's data. */
  key(text: string): string {
    return this.rules.kind.keys.data(this.cell.partition.index, this.cell.id, text)
  }

  /** One object for each name, because it holds the method's changes. */
  handle<Handle>(name: string, create: () => Handle): Handle {
    if (!this.#handles.has(name)) this.#handles.set(name, create())
    return this.#handles.get(name) as Handle
  }

  encode(what: string, value: unknown): Uint8Array {
    if (value === undefined)
      throw refusal('invalid-argument', `${what} is undefined; use a JSON value, such as null`, {
        field: what,
      })
    return checkedValue(what, unchangedJson(what, value), this.rules)
  }

  /** Also makes sure that listings find the actor. */
  changeCollection(what: string): Write {
    const write = this.owner.change(what)
    const { partition, id } = this.cell
    if (this.#mark(marks.listed))
      write.put(this.rules.kind.keys.of('ids', partition.index, id), jsonBytes(true))
    return write
  }

  stampVersion(write: Write): void {
    if (this.#mark(marks.versioned)) write.put(this.key('version'), jsonBytes(this.rules.kind.version))
  }

  putRecord(write: Write, key: string, record: unknown): void {
    const value = record === undefined ? undefined : jsonBytes(record)
    write.put(key, value)
    this.#written.set(key, (value?.length ?? 0) > cached.maxBytes ? undefined : record)
  }

  /** A record as it was before this method. */
  async record(key: string): Promise<unknown> {
    if (!this.#has(key)) {
      const [kv] = await this.read({ key })
      this.#loaded.set(key, kv && decode(kv.value))
    }
    return this.#loaded.get(key)
  }

  /** Reads keys once the actor's earlier changes to them are stored, in as many pages as it takes. */
  async read(request: RangeRequest): Promise<KeyValue[]> {
    this.owner.changes()
    const span = { key: request.key, end: request.end ?? `${request.key}\0` }
    const redoCount = this.cell.extras?.redoCount ?? 0
    let unstored = this.cell.lastWrite
    while (unstored?.touches(span) === false) unstored = unstored.previous
    await unstored?.ended
    const { limit = Infinity, order } = request
    const kvs: KeyValue[] = []
    for (let range = request, bytes = 0; ; ) {
      const page = {
        op: 'range',
        ...range,
        limit: Math.min(10_000, limit - kvs.length),
        skipCount: true,
      } as const
      const [reply] = (await this.rules.reads.read(this.cell.partition, [page])).replies
      // After a pause, the reply may hold the writes of the next owner.
      this.rules.checkLease()
      this.owner.changes()
      // A read-only method may have seen half of a large call.
      if ((this.cell.extras?.redoCount ?? 0) !== redoCount) return await this.read(request)
      if (reply?.op !== 'range') return kvs
      kvs.push(...reply.kvs)
      for (const { key, value } of reply.kvs) bytes += key.length + value.length
      if (bytes > maxReadBytes)
        throw refusal(
          'too-large',
          `one read of a collection can return ${maxReadBytes} bytes; read a smaller range`,
        )
      const last = reply.kvs.at(-1)?.key
      if (!reply.more || last === undefined || kvs.length >= limit) return kvs
      range = order === 'descending' ? { ...range, end: last } : { ...range, key: `${last}\0` }
    }
  }

  /** Starts reading the records that `apply` needs, if any are missing. */
  load(): Promise<unknown> | undefined {
    const missing = [...this.pending].filter(({ recordKey }) => !this.#has(recordKey))
    return missing.length === 0
      ? undefined
      : Promise.all(missing.map(({ recordKey }) => this.record(recordKey)))
  }

  apply(write: Write): void {
    for (const each of this.pending) each.apply(this.#loaded.get(each.recordKey), write)
  }

  /** Call it once the write is queued. */
  remember(): void {
    this.cell.marks |= this.#marks
    if (this.#written.size === 0) return
    const records = (this.cell.extend().records ??= new Map<string, unknown>())
    if (records.size > cached.maxCount) records.clear()
    for (const [key, record] of this.#written) {
      if (record === undefined) records.delete(key)
      else records.set(key, record)
    }
  }

  /** False if the actor has written this constant since it woke. */
  #mark(bit: number): boolean {
    const isNew = (this.#marks & bit) === 0
    this.#marks |= bit
    return isNew
  }

  #has(key: string): boolean {
    if (this.#loaded.has(key)) return true
    const record = this.cell.extras?.records?.get(key)
    if (record !== undefined) this.#loaded.set(key, record)
    return record !== undefined
  }
}

export function checkedValue(what: string, json: string, { limits }: TurnRules): Uint8Array {
  const value = Buffer.from(json)
  if (value.length <= limits.valueBytesMax) return value
  throw refusal(
    'too-large',
    `${what} has ${value.length} bytes, but at most ${limits.valueBytesMax} are allowed`,
  )
}

export function decode<Value>(bytes: Uint8Array): Value {
  return parseExactJson(textFromBytes(bytes)) as Value
}
