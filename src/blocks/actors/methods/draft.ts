// One method's view of the data that is not loaded with its actor: lists, maps, timers and started work. It reads and
// caches their small records, and collects the changes that depend on them. It is created at the first use.
import { textFromBytes } from '../../../core/base/bytes.ts'
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { jsonBytes } from '../../../core/base/json-bytes.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { KeyValue, RangeRequest, StoreLimits } from '../../../core/contracts/store.ts'
import { itemJson, valueDialects } from '../../../core/contracts/values.ts'
import type { Activation } from '../activation/activation.ts'
import type { Silo } from '../hosting/silo.ts'
import type { Write } from '../storage/write.ts'

/** Changes that become keys only once a record has been read. For example, appends need their list's bounds. */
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

type ValueLimit = Pick<StoreLimits, 'valueBytesMax'>

/** Bits for the constant keys that an actor needs to write only once: its listing, and its version. */
const marks = { listed: 1, versioned: 2 }
const maxReadBytes = 64 * 1024 * 1024
const cacheLimits = { maxCount: 32, maxBytes: 4_096 }

export class Draft {
  readonly actor: Activation
  readonly silo: Silo
  readonly owner: DraftOwner
  readonly pending = new Set<Pending>()
  readonly #handles = new Map<string, unknown>()
  readonly #loaded = new Map<string, unknown>()
  /** Records by key: `null` for a deleted one, and `undefined` for one that must not be cached. */
  readonly #written = new Map<string, unknown>()
  #marks: number

  constructor(actor: Activation, silo: Silo, owner: DraftOwner) {
    this.actor = actor
    this.silo = silo
    this.owner = owner
    this.#marks = actor.marks
  }

  /** Caches a record that was read together with the actor's state. */
  static preload(actor: Activation, key: string, kv: KeyValue | undefined): void {
    if (kv !== undefined && kv.value.length > cacheLimits.maxBytes) return
    try {
      const record = kv === undefined ? null : decode(kv.value)
      ;(actor.extend().records ??= new Map()).set(key, record)
    } catch {
      // The method that needs the record reads it again, and fails.
    }
  }

  static noteListed(actor: Activation): void {
    actor.marks |= marks.listed
  }

  /** A key among the actor's data. */
  key(text: string): string {
    return this.silo.kind.keys.data(this.actor.partition.index, this.actor.id, text)
  }

  /** Returns the same object for each name, because that object holds the method's changes. */
  handle<Handle>(name: string, create: () => Handle): Handle {
    if (!this.#handles.has(name)) this.#handles.set(name, create())
    return this.#handles.get(name) as Handle
  }

  encode(what: string, value: unknown, limits: ValueLimit = this.silo.limits): Uint8Array {
    if (value === undefined)
      throw refusal('invalid-argument', `${what} is undefined; use a JSON value, such as null`, {
        field: what,
      })
    return checkedValue(what, itemJson(what, value, valueDialects.internal), limits)
  }

  /** Begins a change to a collection, and writes the key by which listings find the actor. */
  changeCollection(what: string): Write {
    const write = this.owner.change(what)
    const { partition, id } = this.actor
    if (this.#mark(marks.listed))
      write.put(this.silo.kind.keys.of('ids', partition.index, id), jsonBytes(true))
    return write
  }

  stampVersion(write: Write): void {
    if (this.#mark(marks.versioned)) write.put(this.key('version'), jsonBytes(this.silo.kind.version))
  }

  putRecord(write: Write, key: string, record: unknown, isNeededSoon = true): void {
    const value = record === undefined ? undefined : jsonBytes(record, valueDialects.internal)
    write.put(key, value)
    const isCacheable = isNeededSoon && (value?.length ?? 0) <= cacheLimits.maxBytes
    this.#written.set(key, isCacheable ? (record ?? null) : undefined)
  }

  /** Returns a record as it was before this method. */
  async record(key: string): Promise<unknown> {
    if (!this.#isLoaded(key)) {
      const [kv] = await this.read({ key })
      if (!this.#loaded.has(key)) this.#loaded.set(key, kv && decode(kv.value))
    }
    return this.#loaded.get(key)
  }

  /** Reads keys once the actor's earlier changes to them are stored, in as many pages as it takes. */
  async read(request: RangeRequest): Promise<KeyValue[]> {
    this.owner.changes()
    const span = { key: request.key, end: request.end ?? `${request.key}\0` }
    const redoCount = this.actor.extras?.redoCount ?? 0
    // Find the newest unstored write that touches the range. Earlier ones end before it.
    let unstored = this.actor.lastWrite
    while (unstored?.touches(span) === false) unstored = unstored.previous
    await unstored?.ended
    const { limit = Infinity, order } = request
    const kvs: KeyValue[] = []
    for (let range = request, bytes = 0; ;) {
      const page = { ...range, limit: Math.min(10_000, limit - kvs.length) }
      const reply = await this.actor.partition.store.range(page)
      // After a stall of this process, the reply may hold the writes of the next owner.
      if (!this.silo.lease.isValid) this.silo.end('its lease expired')
      this.owner.changes()
      // A read-only method may have seen half of a large call, which is stored in steps.
      if ((this.actor.extras?.redoCount ?? 0) !== redoCount) return await this.read(request)
      kvs.push(...reply.kvs)
      for (const { key, value } of reply.kvs) bytes += key.length + value.length
      checkReadBytes(bytes)
      const last = reply.kvs.at(-1)?.key
      if (!reply.more || last === undefined || kvs.length >= limit) return kvs
      range = order === 'descending' ? { ...range, end: last } : { ...range, key: `${last}\0` }
    }
  }

  /** Starts reading the records that `apply` needs, if any are missing. */
  load(): Promise<unknown> | undefined {
    const missing = [...this.pending].filter(({ recordKey }) => !this.#isLoaded(recordKey))
    return missing.length === 0
      ? undefined
      : Promise.all(missing.map(({ recordKey }) => this.record(recordKey)))
  }

  apply(write: Write): void {
    for (const each of this.pending) each.apply(this.#loaded.get(each.recordKey), write)
  }

  /** Copies the written records to the actor's cache. Call it once the write is queued. */
  remember(): void {
    this.actor.marks |= this.#marks
    if (this.#written.size === 0) return
    const records = (this.actor.extend().records ??= new Map<string, unknown>())
    if (records.size > cacheLimits.maxCount) records.clear()
    for (const [key, record] of this.#written) {
      if (record === undefined) records.delete(key)
      else records.set(key, record)
    }
  }

  /** For a read-only method: keeps seeing the records as they were before `writer`, another method, committed. */
  stayBefore(writer: Draft): void {
    for (const [key, record] of writer.#loaded) if (!this.#loaded.has(key)) this.#loaded.set(key, record)
  }

  /** Returns false if the actor has already written this constant key since it was loaded. */
  #mark(bit: number): boolean {
    const isNew = (this.#marks & bit) === 0
    this.#marks |= bit
    return isNew
  }

  /** Whether a record is available without a read. It copies the record from the actor's cache if it is there. */
  #isLoaded(key: string): boolean {
    if (this.#loaded.has(key)) return true
    const record = this.actor.extras?.records?.get(key)
    if (record !== undefined) this.#loaded.set(key, record ?? undefined)
    return record !== undefined
  }
}

export function checkedValue(what: string, json: string, limits: ValueLimit): Uint8Array {
  const value = Buffer.from(json)
  if (value.length <= limits.valueBytesMax) return value
  const message = `${what} has ${value.length} bytes, but at most ${limits.valueBytesMax} are allowed`
  throw refusal('too-large', message)
}

export function checkReadBytes(bytes: number): void {
  if (bytes <= maxReadBytes) return
  const message = `one read of a collection can return ${maxReadBytes} bytes; read a smaller range`
  throw refusal('too-large', message)
}

export function decode<Value>(bytes: Uint8Array): Value {
  return parseExactJson(textFromBytes(bytes)) as Value
}
