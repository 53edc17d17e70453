import { type ProcessRecord, version } from '../../core/base/version.ts'
import { anySignal } from '../../core/base/any-signal.ts'
import { equalBytes, bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import { jsonBytes, objectFromBytes } from '../../core/base/json-bytes.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import { isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Compare, KeyValue, Operation, TxnReply, TxnRequest } from '../../core/contracts/store.ts'
import { limitsOf } from '../../core/contracts/store.ts'
import { resultJson, valueDialects } from '../../core/contracts/values.ts'
import { retry } from '../../core/contracts/waiting.ts'
import type { LeaseShare, SharedLeases } from '../discovery/shared-leases.ts'
import { type Fence, fenceCompare } from '../../core/block/fencing.ts'
import type { EntryLeases } from '../../core/leases/entry-leases.ts'
import { kvsOf, writtenAt } from '../../core/block/key-operations.ts'
import { randomId } from '../../core/block/names.ts'
import { followRange } from '../../core/block/range-follower.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import type { SessionKeys } from './session-keys.ts'

/** What a session is while no worker has it in memory. */
export interface SessionRecord {
  readonly user?: string
  readonly state: unknown
  /** The number of the last message of the client that has had its effect on the state. */
  readonly received: number
  /** The number of the last message to the client, and those that it may not have, as JSON. */
  readonly sent: number
  readonly messages: readonly string[]
  readonly failed?: readonly number[] | undefined
  /** Of the worker that wrote it. */
  readonly epoch: number
}

export interface OwnerEntry extends ProcessRecord {
  readonly worker: string
  readonly user?: string
  readonly sinceMs: number
}

/** A session in the hands of this worker. */
export interface Ownership {
  readonly fence: Fence
  readonly share: LeaseShare
}

export interface SessionPlace {
  readonly owner?: { readonly entry: OwnerEntry; readonly kv: KeyValue }
  readonly record?: { readonly entry: SessionRecord; readonly kv: KeyValue }
}

export interface SessionStoreParts extends StoreParts {
  readonly keys: SessionKeys
  readonly owners: SharedLeases
  readonly records: EntryLeases
  readonly worker: string
  readonly program: string
  readonly ttlMs: number
  readonly keepMs: number
}

const backoff = { minMs: 20, maxMs: 500 }
/** Clients can make a state grow, and must not fill the store with it. */
const maxMovedBytes = 32 * 1024 * 1024

/**
 * Who has a session, and what it is while nobody has. There is one record or one owner, and a transaction makes the one of the other, so that no two workers ever go on from the same state. A durable
 * session has a record beside its owner, who alone can change it.
 */
export class SessionStore {
  readonly #parts: SessionStoreParts

  constructor(parts: SessionStoreParts) {
    this.#parts = parts
  }

  async read(id: string, signal: AbortSignal): Promise<SessionPlace> {
    const { store, keys } = this.#parts
    const reads = [keys.owner(id), keys.record(id)].map((key) => ({ op: 'range', key }) as const)
    const [owner, record] = (await store.txn({ then: reads }, { signal })).replies.map((reply) =>
      reply.op === 'range' ? reply.kvs[0] : undefined,
    )
    // The key of a record in parts holds only their number.
    if (owner !== undefined || record === undefined || record.value.length > 4)
      return { ...placed('owner', owner), ...placed('record', record) }
    const { kvs } = await readWholeRange(store, keys.parts(id), { signal })
    if (kvs.length === Number(textFromBytes(record.value)))
      return placed('record', { ...record, value: Buffer.concat(kvs.map(({ value }) => value)) })
    // Another worker has taken it, or a part has expired.
    const compare = [writtenAt(record.key, record.modRevision)]
    return (await store.txn({ compare }, { signal })).succeeded ? {} : await this.read(id, signal)
  }

  /** A new session. Rejects when the store cannot be reached. */
  async begin(id: string, user: string | undefined, record: SessionRecord | undefined): Promise<Ownership> {
    const writes = record === undefined ? [] : [await this.#put(id, recordBytes(record))]
    const owned = await this.#own(id, user, [], writes)
    if (owned === undefined)
      throw refusal('conflict', 'a session with this id already exists', { session: id })
    return owned
  }

  /** `undefined` when another worker was faster. */
  async take(
    id: string,
    from: NonNullable<SessionPlace['record']>,
    isDurable: boolean,
  ): Promise<Ownership | undefined> {
    const { key, modRevision } = from.kv
    const taken: Operation[] = isDurable ? [] : [{ op: 'delete', key, end: this.#parts.keys.parts(id).end }]
    return await this.#own(id, from.entry.user, [writtenAt(key, modRevision)], taken)
  }

  /** After the lease was lost while the session lived on in memory. Nobody can have taken it, as there was no record. */
  async regain(id: string, user: string | undefined): Promise<Ownership | undefined> {
    return await this.#own(id, user, [], [])
  }

  /** False when the session is not this worker's any more. */
  async save(id: string, ownership: Ownership, record: SessionRecord): Promise<boolean> {
    try {
      const value = recordBytes(record)
      const reply = await this.#txn(async () => ({
        compare: [fenceCompare(ownership.fence)],
        then: [await this.#put(id, value)],
      }))
      return reply.succeeded
    } catch (error) {
      if (isUnstorable(error)) await this.end(id, ownership)
      throw error
    }
  }

  /** Keeps the saved record for longer, while a handler's changes cannot be saved yet. */
  async extend(id: string, { fence }: Ownership): Promise<void> {
    const { store, keys } = this.#parts
    const [kv] = (await store.range({ key: keys.record(id) })).kvs
    if (kv === undefined) return
    const compare = [fenceCompare(fence), writtenAt(kv.key, kv.modRevision)]
    await this.#txn(async () => ({ compare, then: [await this.#put(id, kv.value)] }))
  }

  /** Leaves the session to whoever takes it first. False when it was not this worker's any more. */
  async release(id: string, { fence, share }: Ownership, record: SessionRecord): Promise<boolean> {
    const { keys, worker } = this.#parts
    let isClean = false
    try {
      const value = await this.#inParts(id, fence, recordBytes(record))
      const reply = await this.#txn(async () => ({
        compare: [fenceCompare(fence)],
        then: [
          { op: 'delete', key: fence.key },
          { op: 'delete', key: keys.request(worker, id) },
          await this.#put(id, value),
        ],
        else: [{ op: 'range', key: keys.record(id) }],
      }))
      isClean = reply.succeeded
      if (isClean) return true
      // An earlier try may have done it.
      const [kv] = kvsOf(reply)
      return kv !== undefined && equalBytes(kv.value, value)
    } catch (error) {
      if (isUnstorable(error)) await this.end(id, { fence, share })
      throw error
    } finally {
      // The owner's key may still be there: it is taken away later.
      if (isClean) share.giveBack()
      else share.abandon()
    }
  }

  /** Ends it for good. What cannot be deleted now ends with its lease. */
  async end(id: string, { fence, share }: Ownership): Promise<void> {
    const { store, keys } = this.#parts
    const deleted: Operation[] = [fence.key, keys.record(id)].map((key) => ({ op: 'delete', key }))
    try {
      await store.txn({ compare: [fenceCompare(fence)], then: deleted })
      share.giveBack()
    } catch {
      await share.release().catch(() => {})
    }
  }

  /** Asks the owner for the session, and waits until it is another's or nobody's. */
  async ask(
    id: string,
    { entry, kv }: NonNullable<SessionPlace['owner']>,
    signal: AbortSignal,
  ): Promise<void> {
    const { store, world, keys, records, ttlMs } = this.#parts
    const lease = await records.leaseFor(ttlMs, 1)
    await store.txn(
      { then: [{ op: 'put', key: keys.request(entry.worker, id), value: new Uint8Array(), lease }] },
      { signal },
    )
    const over = new AbortController()
    await followRange({
      store,
      world,
      range: { key: kv.key, end: `${kv.key}\u0000` },
      signal: anySignal([signal, over.signal]),
      onState: ({ kvs }) => {
        if (kvs.get(kv.key)?.createRevision !== kv.createRevision) over.abort()
      },
    })
  }

  async #own(
    id: string,
    user: string | undefined,
    compare: readonly Compare[],
    writes: readonly Operation[],
  ): Promise<Ownership | undefined> {
    const { world, keys, owners, worker, program, ttlMs } = this.#parts
    const key = keys.owner(id)
    const share = await owners.take(ttlMs)
    // By the last field it is known again when an answer was lost.
    const entry = {
      worker,
      program,
      althing: version,
      user,
      sinceMs: world.clock.wallMs(),
      claim: randomId(world),
    }
    const value = jsonBytes(entry satisfies OwnerEntry)
    share.own({ key, compare: { target: 'value', key, op: '=', value } })
    const isFree: Compare = { target: 'createRevision', key, op: '=', value: 0 }
    const request: TxnRequest = {
      compare: [isFree, ...compare],
      then: [{ op: 'put', key, value, lease: share.id }, ...writes, { op: 'range', key }],
      else: [{ op: 'range', key }],
    }
    try {
      const reply = await this.#txn(async () => request)
      const [kv] = kvsOf(reply, -1)
      if (kv !== undefined && equalBytes(kv.value, value))
        return { share, fence: { key, token: kv.createRevision } }
      share.giveBack()
      return undefined
    } catch (error) {
      void share.release().catch(() => {})
      throw error
    }
  }

  /** Stores a large record in parts, and returns the value for the record's key. */
  async #inParts(id: string, fence: Fence, value: Uint8Array): Promise<Uint8Array> {
    const size = limitsOf(this.#parts.store.capabilities).valueBytesMax
    if (value.length <= size || value.length > maxMovedBytes) return value
    const count = Math.ceil(value.length / size)
    for (let i = 0; i < count; i++) {
      const part = () => this.#put(`${id}/${1_000 + i}`, value.subarray(i * size, (i + 1) * size))
      await this.#txn(async () => ({ compare: [fenceCompare(fence)], then: [await part()] }))
    }
    return bytesFromText(String(count))
  }

  async #put(id: string, value: Uint8Array): Promise<Operation> {
    const { keys, records, keepMs } = this.#parts
    return { op: 'put', key: keys.record(id), value, lease: await records.leaseFor(2 * keepMs, 1) }
  }

  /** Until the store has answered, for as long as an owner can be sure of what it has. */
  async #txn(request: () => Promise<TxnRequest>): Promise<TxnReply> {
    const { store, world, records, ttlMs } = this.#parts
    return await retry(world, async () => await store.txn(await request()), {
      timeoutMs: ttlMs,
      backoff,
      mayRepeat: (error) => {
        const isLeaseGone = isAlthingError(error, 'lease-not-found')
        if (isLeaseGone) records.forget()
        return isLeaseGone || (isAlthingError(error) && error.retryable)
      },
    })
  }
}

/** Throws `invalid-argument`. */
function recordBytes(record: SessionRecord): Uint8Array {
  return bytesFromText(resultJson('state', record, valueDialects.lossless))
}

/** Such a session must end. From an older record, its client would repeat the same message and fail again, for ever. */
function isUnstorable(error: unknown): boolean {
  return isAlthingError(error, 'too-large') || isAlthingError(error, 'invalid-argument')
}

function placed<Name extends 'owner' | 'record'>(name: Name, kv: KeyValue | undefined): SessionPlace {
  const entry = kv === undefined ? undefined : objectFromBytes(kv.value, 'lossless')
  return entry === undefined ? {} : { [name]: { entry, kv } }
}
