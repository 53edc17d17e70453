import type { LeaseParts } from '../../core/block/store-parts.ts'
import { writeTxn } from '../../core/contracts/fenced-txn.ts'
import type { Compare, LeaseId, Operation, TxnRequest, WriteOptions } from '../../core/contracts/store.ts'
import { deleteKey, kvsOf, writtenAt } from '../../core/block/key-operations.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import type { JobWrites } from '../queues/queue.ts'
import { plainCodec } from '../../core/store/codecs.ts'
import { textFromBytes, bytesFromText } from '../../core/base/bytes.ts'
import type { EntryLeases } from '../../core/leases/entry-leases.ts'
import { type Reading, storedEntry, type StoredEntry, StoredEntries } from './stored-entries.ts'

/** The exclusive right, across all processes, to load or write one value. */
export interface KeyClaim {
  readonly key: string
  /** The fencing token. Writes under it are refused once another process has the key, or the entry has changed. */
  readonly token: number
  /** The revision of the shared level when the claim was made. */
  readonly revision: number
  readonly lease: Pick<KeptLease, 'isValid'>
  /** For a load: the write-behind job whose value the source may lack. */
  readonly unsavedJob?: string | undefined
}

interface LeasedClaim extends KeyClaim {
  readonly lease: KeptLease
}

/** The shared level on any engine. {@link SharedEntries} documents it. A claim returns to the level that made it. */
export interface SharedLevel<Value> extends Omit<SharedEntries<Value>, 'giveUp' | 'put'> {
  /** True if recent keys were absent. A loader then saves a round trip by claiming without reading first. */
  readonly expectsMiss?: boolean
  giveUp(claim: KeyClaim): Promise<void>
  put(key: string, entry: NewEntry, claim?: KeyClaim, call?: WriteOptions): Promise<number | undefined>
}

export interface NewEntry {
  readonly value: unknown
  readonly ttlMs: number
  /** How long after its TTL the entry may still be served as stale. */
  readonly extraMs: number
  readonly tags: readonly string[]
  /** Identifies the wrapped function that computed the value. */
  readonly stamp?: string | undefined
}

export interface SharedEntriesParts extends LeaseParts {
  readonly leases: EntryLeases
  /** If a process dies while it loads or writes a value, another takes over after this time. */
  readonly claimTtlMs: number
}

/** The TTL of a write-behind value that the source does not have yet. In effect, it never expires. */
export const pendingMs = 365 * 86_400_000

/** The level of a cache that all processes share, on store keys. Claims let one at a time load or write a value. */
export class SharedEntries<Value> extends StoredEntries<Value> {
  readonly #parts: SharedEntriesParts

  constructor(parts: SharedEntriesParts, name: string) {
    super(parts, name)
    this.#parts = parts
  }

  /** Claims a load, if the entry still has the revision `seen` (0 if absent) and is unclaimed. Otherwise reads it. */
  async claimLoad(key: string, seen: number, call?: WriteOptions): Promise<KeyClaim | Reading<Value>> {
    const entry = this.keys.entry(key)
    const load = this.keys.load(key)
    return await this.#onLease(call, async (lease) => {
      const request: TxnRequest = {
        compare: [writtenAt(entry, seen), writtenAt(load, 0)],
        then: [
          { op: 'range', key: this.keys.unsaved(key) },
          { op: 'put', key: load, value: bytesFromText('load'), lease: lease.id },
        ],
        else: [
          { op: 'range', key: entry },
          { op: 'range', key: load, keysOnly: true },
        ],
      }
      const reply = await writeTxn(this.#parts.store, request, call)
      const { revision } = reply
      if (!reply.succeeded)
        return { found: this.found(kvsOf(reply)[0]), revision, isTaken: kvsOf(reply, 1).length > 0 }
      const [mark] = kvsOf(reply)
      return { key, token: revision, revision, lease, unsavedJob: mark && textFromBytes(mark.value) }
    })
  }

  /** Claims a write to the source: deletes the entry, and blocks loads. Returns `undefined` while another writes. */
  async claimWrite(key: string, call?: WriteOptions): Promise<KeyClaim | undefined> {
    const load = this.keys.load(key)
    return await this.#onLease(call, async (lease) => {
      for (let seen = 0; ;) {
        const then: Operation[] = [
          { op: 'put', key: load, value: bytesFromText('write'), lease: lease.id },
          deleteKey(this.keys.entry(key)),
          this.changed({ keys: [key] }),
        ]
        const request = {
          compare: [writtenAt(load, seen)],
          then,
          else: [{ op: 'range', key: load } as const],
        }
        const reply = await writeTxn(this.#parts.store, request, call)
        if (reply.succeeded) return { key, token: reply.revision, revision: reply.revision, lease }
        // A write takes the claim away from a load, but waits for another write.
        const [taken] = kvsOf(reply)
        if (taken !== undefined && textFromBytes(taken.value) === 'write') return undefined
        seen = taken?.modRevision ?? 0
      }
    })
  }

  /** Ends a claim without a value. */
  async giveUp({ key, token, lease }: LeasedClaim): Promise<void> {
    const load = this.keys.load(key)
    try {
      await this.#parts.store.txn({
        compare: [writtenAt(load, token)],
        then: [{ op: 'delete', key: load }, this.changed({ freed: key })],
      })
      lease.giveBack()
    } catch {
      await lease.release().catch(() => {})
    }
  }

  // Stores an entry, ends the claim, and returns the revision. If the claim was lost, it writes nothing and returns
  // `undefined`. Without a claim it always writes, and outdates running loads. Rejects with `invalid-argument` for a
  // value that JSON would lose.
  async put(
    key: string,
    entry: NewEntry,
    claim?: LeasedClaim,
    call?: WriteOptions,
  ): Promise<number | undefined> {
    try {
      const compare = claim === undefined ? [] : [writtenAt(this.keys.load(key), claim.token)]
      const written = await this.#put(key, entry, compare, call)
      claim?.lease.giveBack()
      return written
    } catch (error) {
      if (claim !== undefined) await this.giveUp(claim)
      throw error
    }
  }

  /** Stores a write-behind value, together with the job that will save it to the source. */
  async putPending(key: string, entry: NewEntry, job: JobWrites, call?: WriteOptions): Promise<number> {
    const then = this.#writes(key, { ...entry, ttlMs: pendingMs }, 0, job.id)
    const mark = { op: 'put', key: this.keys.unsaved(key), value: bytesFromText(job.id) } as const
    const request = { compare: job.compare, then: [...then, mark, ...job.then] }
    return (await writeTxn(this.#parts.store, request, call)).revision
  }

  /** Call it when the job has saved the value: the entry gets its normal TTL. One older than the source is deleted. */
  async settle(key: string, entry: NewEntry, job: string): Promise<void> {
    for (;;) {
      const { kvs } = await this.#parts.store.range({ key: this.keys.entry(key) })
      const [kv] = kvs
      const pending = kv && storedEntry(kv.value).job
      if (kv === undefined || pending === undefined) {
        await this.unmark(key, job)
        return void (await this.delete(key))
      }
      // A later write is still to be saved.
      if (pending !== job) return
      const compare = writtenAt(kv.key, kv.modRevision)
      const unmark = deleteKey(this.keys.unsaved(key))
      if ((await this.#put(key, entry, [compare], undefined, [unmark])) !== undefined) return
    }
  }

  /** Lets loads of the key go to the source again, unless a later job has marked it. */
  async unmark(key: string, job: string): Promise<void> {
    const mark = this.keys.unsaved(key)
    const isOwn = { target: 'value', key: mark, op: '=', value: bytesFromText(job) } as const
    await this.#parts.store.txn({ compare: [isOwn], then: [deleteKey(mark)] })
  }

  async #put(
    key: string,
    entry: NewEntry,
    compare: readonly Compare[],
    call?: WriteOptions,
    extraWrites: readonly Operation[] = [],
  ): Promise<number | undefined> {
    const { ttlMs, extraMs, tags } = entry
    return await this.#parts.leases.write(ttlMs + extraMs, 1 + tags.length, async (lease) => {
      const then = [...this.#writes(key, entry, lease), ...extraWrites]
      const { succeeded, revision } = await writeTxn(this.#parts.store, { compare, then }, call)
      return succeeded ? revision : undefined
    })
  }

  /** Throws `invalid-argument` for a value that JSON would lose. */
  #writes(
    key: string,
    { value, ttlMs, tags, stamp }: NewEntry,
    lease: LeaseId,
    job?: string,
  ): readonly Operation[] {
    const stored: StoredEntry = { value, writtenAtMs: this.#parts.world.clock.wallMs(), ttlMs, job, stamp }
    const then: Operation[] = [
      { op: 'put', key: this.keys.entry(key), value: plainCodec.encode(stored), lease },
      { op: 'delete', key: this.keys.load(key) },
      this.changed({ keys: [key], unsaved: job ? true : undefined }),
    ]
    for (const tag of new Set(tags))
      then.push({ op: 'put', key: this.keys.tagged(tag, key), value: bytesFromText(key), lease })
    return then
  }

  /** Runs `claim` with a lease, which is given back unless the claim succeeds. */
  async #onLease<Result>(
    call: WriteOptions | undefined,
    claim: (lease: KeptLease) => Promise<Result>,
  ): Promise<Result> {
    const lease = await this.#parts.keeper.keep(this.#parts.claimTtlMs, call)
    try {
      const result = await claim(lease)
      const isClaimed = typeof result === 'object' && result !== null && 'token' in result
      if (!isClaimed) lease.giveBack()
      return result
    } catch (error) {
      // Revoke the lease, since the claim may have been made.
      void lease.release().catch(() => {})
      throw error
    }
  }
}
