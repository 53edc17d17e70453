import type { LeaseParts } from '../../core/block/store-parts.ts'
import { writeTxn } from '../../core/contracts/fenced-txn.ts'
import type { WriteOptions, Compare, LeaseId, Operation } from '../../core/contracts/store.ts'
import { deleteKey, writtenAt } from '../../core/block/key-operations.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import type { JobWrites } from '../queues/queue.ts'
import { plainCodec } from '../../core/store/codecs.ts'
import { textFromBytes, bytesFromText } from '../../core/base/bytes.ts'
import type { EntryLeases } from '../../core/leases/entry-leases.ts'
import { type Reading, storedEntry, type StoredEntry, StoredEntries } from './stored-entries.ts'

/** To load or to write one value, alone in the cluster. */
export interface KeyClaim {
  readonly key: string
  /** The store refuses what is written under it once another has the key, or the entry was changed. */
  readonly token: number
  /** Of the shared level, when the claim was made. */
  readonly revision: number
  readonly lease: Pick<KeptLease, 'isValid'>
  /** Of a load: the write-behind job whose value the source may lack. */
  readonly unsavedJob?: string | undefined
}

interface LeasedClaim extends KeyClaim {
  readonly lease: KeptLease
}

/** {@link SharedEntries} defines it on store keys. A claim goes back to the level that made it. */
export interface SharedLevel<Value> extends Omit<SharedEntries<Value>, 'giveUp' | 'put'> {
  /** Recent keys were absent, so a loader saves a round trip if it claims without reading first. */
  readonly expectsMiss?: boolean
  giveUp(claim: KeyClaim): Promise<void>
  put(key: string, entry: NewEntry, claim?: KeyClaim, call?: WriteOptions): Promise<number | undefined>
}

export interface NewEntry {
  readonly value: unknown
  readonly ttlMs: number
  /** It can be of use so long after its ttl. */
  readonly extraMs: number
  readonly tags: readonly string[]
  /** Of the wrapped function that has made the value. */
  readonly stamp?: string | undefined
}

export interface SharedEntriesParts extends LeaseParts {
  readonly leases: EntryLeases
  /** Who loads or writes a value and dies is replaced after this time. */
  readonly claimTtlMs: number
}

/** What the source does not have yet does not end. */
export const pendingMs = 365 * 86_400_000

/** The level of a cache that all processes share: they load and write each value one at a time. */
export class SharedEntries<Value> extends StoredEntries<Value> {
  readonly #parts: SharedEntriesParts

  constructor(parts: SharedEntriesParts, name: string) {
    super(parts, name)
    this.#parts = parts
  }

  /** To load the value: if the entry is still as it was seen (0: there was none) and nobody else is at it. */
  async claimLoad(key: string, seen: number, call?: WriteOptions): Promise<KeyClaim | Reading<Value>> {
    const entry = this.keys.entry(key)
    const load = this.keys.load(key)
    return await this.#onLease(call, async (lease) => {
      const { succeeded, revision, replies } = await writeTxn(
        this.#parts.store,
        {
          compare: [writtenAt(entry, seen), writtenAt(load, 0)],
          then: [
            { op: 'range', key: this.keys.unsaved(key) },
            { op: 'put', key: load, value: bytesFromText('load'), lease: lease.id },
          ],
          else: [
            { op: 'range', key: entry },
            { op: 'range', key: load, keysOnly: true },
          ],
        },
        call,
      )
      const [first, taken] = replies.map((reply) => (reply.op === 'range' ? reply.kvs[0] : undefined))
      if (succeeded)
        return { key, token: revision, revision, lease, unsavedJob: first && textFromBytes(first.value) }
      return { found: this.found(first), revision, isTaken: taken !== undefined }
    })
  }

  /** To write the value to its source: deletes the entry, and keeps loads out. `undefined` while another writes. */
  async claimWrite(key: string, call?: WriteOptions): Promise<KeyClaim | undefined> {
    const load = this.keys.load(key)
    return await this.#onLease(call, async (lease) => {
      for (let seen = 0; ; ) {
        const { succeeded, revision, replies } = await writeTxn(
          this.#parts.store,
          {
            compare: [writtenAt(load, seen)],
            then: [
              { op: 'put', key: load, value: bytesFromText('write'), lease: lease.id },
              { op: 'delete', key: this.keys.entry(key) },
              this.changed({ keys: [key] }),
            ],
            else: [{ op: 'range', key: load }],
          },
          call,
        )
        if (succeeded) return { key, token: revision, revision, lease }
        const taken = replies[0]?.op === 'range' ? replies[0].kvs[0] : undefined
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

  /**
   * Returns the revision at which it was written; `undefined` when the claim was lost: nothing is written then. Without a claim it is written in any case, and outdates loads under way. Rejects
   * with `invalid-argument` for what JSON would lose. Ends the claim.
   */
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

  /** Together with the job that is to write it to the source. */
  async putPending(key: string, entry: NewEntry, job: JobWrites, call?: WriteOptions): Promise<number> {
    const then = this.#writes(key, { ...entry, ttlMs: pendingMs }, 0, job.id)
    const mark = { op: 'put', key: this.keys.unsaved(key), value: bytesFromText(job.id) } as const
    const request = { compare: job.compare, then: [...then, mark, ...job.then] }
    return (await writeTxn(this.#parts.store, request, call)).revision
  }

  /** The job has written it: the entry ends as others do. One that is older than what the source has now is deleted. */
  async settle(key: string, entry: NewEntry, job: string): Promise<void> {
    for (;;) {
      const { kvs } = await this.#parts.store.range({ key: this.keys.entry(key) })
      const [kv] = kvs
      const pending = kv && storedEntry(kv.value).job
      if (kv === undefined || pending === undefined) {
        await this.unmark(key, job)
        return void (await this.delete(key))
      }
      // A later write is on its way.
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
    also: readonly Operation[] = [],
  ): Promise<number | undefined> {
    const { ttlMs, extraMs, tags } = entry
    return await this.#parts.leases.write(ttlMs + extraMs, 1 + tags.length, async (lease) => {
      const then = [...this.#writes(key, entry, lease), ...also]
      const { succeeded, revision } = await writeTxn(this.#parts.store, { compare, then }, call)
      return succeeded ? revision : undefined
    })
  }

  /** Throws `invalid-argument` for what JSON would lose. */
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

  /** A lease for a claim, given back unless the claim is made. */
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
      // The claim may have been made.
      void lease.release().catch(() => {})
      throw error
    }
  }
}
