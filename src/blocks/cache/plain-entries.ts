import { detached } from '../../core/base/async-context.ts'
import { parseExactJson } from '../../core/base/exact-json.ts'
import { asAlthingError, isAlthingError, refusal, withOutcome } from '../../core/contracts/errors.ts'
import { writeTxn } from '../../core/contracts/fenced-txn.ts'
import type { PlainKeys, PlainReply, PlainStep, PlainValue } from '../../core/contracts/plain-keys.ts'
import { type CallOptions, storeLimits, type WriteOptions } from '../../core/contracts/store.ts'
import { storedJson, valueDialects } from '../../core/contracts/values.ts'
import { abortedError } from '../../core/contracts/waiting.ts'
import type { Timer } from '../../core/contracts/world.ts'
import { keySegment } from '../../core/block/names.ts'
import { placeholderJson } from '../../core/encryption/encryption.ts'
import { type PlainFamily, type PlainValues, plainValues } from '../../core/encryption/plain-values.ts'
import type { JobWrites } from '../queues/queue.ts'
import { type CacheChange, segmentOf } from './cache-keys.ts'
import {
  type KeyClaim,
  type NewEntry,
  pendingMs,
  type SharedEntriesParts,
  type SharedLevel,
} from './shared-entries.ts'
import type { Reading } from './stored-entries.ts'

export const plainEntriesPrefix = 'c/'
const membersPerStep = 200
const ticketMs = 86_400_000

/** The entries. Their header stays readable. It lacks their time to be served stale, which a rewritten entry loses. */
export const plainEntryFamily: PlainFamily = {
  kind: 'caches',
  prefix: plainEntriesPrefix,
  storePrefix: '/althing/caches/',
  summary: (text) => text.slice(0, text.indexOf(' ') + 1) + placeholderJson,
  untilMs(text, mayEvict) {
    const [written = '', ttl = '', job] = text.slice(0, text.indexOf(' ')).split(',')
    return job && mayEvict ? Infinity : Number.parseInt(written, 36) + Number.parseInt(ttl, 36)
  },
}

/** Stands for a damaged entry, so that a load replaces it. */
const longExpired = '0,0, '

type StoredJob = { readonly id: string; readonly order: number; readonly ticketRevision: number }
type Parts = Pick<SharedEntriesParts, 'store' | 'world' | 'claimTtlMs'>

// The shared level of a cache on "plain keys": native Redis keys, outside the store's model. `SharedEntries` documents
// the methods. A claim lets one process load or write a key. A write is a list of steps, which is applied atomically
// unless an `expect` fails. Its reply is the revision, and then each step's result. One key's data is in one partition:
//
//     c/CACHE/KEY   the entry: `WRITTEN,TTL[.STAMP],[JOB:ORDER][,TAG...] JSON`, with times in base 36
//     l/CACHE/KEY   the claim to load or write it
//     l/CACHE       the set of claimed keys
//     t/CACHE/TAG   the set of keys with the tag
//     u/CACHE/KEY   the mark: the job of the latest write-behind value, until that is saved
//     w/CACHE/JOB   the ticket, which permits a write-behind job's value to be shown
//
// Redis may evict any of them. So a claim or a tagged entry counts only while its sets list it. A load reads before it
// claims, or each hit would be a script. Write-behind uses these keys too, since store keys would split the cache from
// clients that open it without `behind`.
export class PlainEntries<Value> implements SharedLevel<Value> {
  readonly #parts: Parts
  readonly #keys: PlainKeys
  readonly #values: PlainValues
  readonly #name: string
  readonly #segment: string
  readonly #claims: string
  readonly #renewals = new Map<KeyClaim, Timer>()
  #missesInARow = 0

  constructor(parts: Parts, keys: PlainKeys, name: string) {
    this.#parts = parts
    this.#keys = keys
    this.#values = plainValues(parts.store, keys, plainEntryFamily)
    this.#name = name
    this.#segment = keySegment('name', name)
    this.#claims = `l/${this.#segment}`
  }

  get expectsMiss(): boolean {
    return this.#missesInARow >= 2
  }

  async read(key: string, call?: CallOptions): Promise<Reading<Value> & { readonly job?: string }> {
    const stored = await this.#get(key, this.#entryKey(key), call)
    if (stored === undefined) return { found: undefined, revision: 0, isTaken: false }
    const { revision } = stored
    const text = stored.value || longExpired
    const at = text.indexOf(' ')
    const [written = '', ttl = '', job, ...tags] = text.slice(0, at).split(',')
    if (tags.length > 0 && !(await this.#checkTags(key, revision, tags, call)))
      return await this.read(key, call)
    this.#missesInARow = 0
    const value = at + 1 === text.length ? undefined : (parseExactJson(text.slice(at + 1), 'store') as Value)
    const ageMs = Math.max(0, this.#parts.world.clock.wallMs() - Number.parseInt(written, 36))
    const dot = ttl.indexOf('.')
    const stamp = dot < 0 ? undefined : ttl.slice(dot + 1)
    const found = { value, revision, ageMs, ttlMs: Number.parseInt(ttl, 36), stamp, isUnsaved: !!job }
    return { found, revision, isTaken: false, job }
  }

  /** `seen` is the entry's expected revision, and `mark` the key's expected mark. The first try expects none. */
  async claimLoad(
    key: string,
    seen: number,
    call?: WriteOptions,
    mark?: PlainValue,
  ): Promise<KeyClaim | Reading<Value>> {
    const unchanged: PlainStep[] = [
      { op: 'expect', key: this.#entryKey(key), revision: seen },
      { op: 'expect', key: this.#markKey(key), revision: mark?.revision ?? 0 },
    ]
    const claim = await this.#claim(key, 'load', 0, unchanged, call).catch((error: unknown) => {
      // A full server refuses claims, and still serves reads.
      this.#missesInARow = 0
      throw error
    })
    if (claim !== undefined) {
      if (seen === 0) this.#missesInARow++
      return Object.assign(claim, { unsavedJob: mark?.value })
    }
    const reading = await this.read(key, call)
    if (reading.revision !== seen) return reading
    const newest = await this.#get(key, this.#markKey(key), call)
    if (newest?.revision === mark?.revision) return { ...reading, isTaken: true }
    return await this.claimLoad(key, seen, call, newest)
  }

  async claimWrite(key: string, call?: WriteOptions): Promise<KeyClaim | undefined> {
    const steps: PlainStep[] = [{ op: 'delete', key: this.#entryKey(key) }, this.#notice({ keys: [key] })]
    for (let seen = 0; ;) {
      const claim = await this.#claim(key, 'write', seen, steps, call)
      if (claim !== undefined) {
        // The fence may have ended between its check and the claim.
        if (this.#isFenceElsewhere(call))
          await writeTxn(this.#parts.store, {}, call).catch(async (error: unknown) => {
            await this.giveUp(claim)
            throw error
          })
        return claim
      }
      const taken = await this.#get(key, this.#claimKey(key), call)
      if (taken?.value === 'write') return undefined
      seen = taken?.revision ?? 0
    }
  }

  async giveUp(claim: KeyClaim): Promise<void> {
    const { key } = claim
    const steps: PlainStep[] = [...this.#endClaim(claim), { op: 'delete', key: this.#claimKey(key) }]
    // If this fails, the claim expires.
    await this.#write(key, [...steps, this.#notice({ freed: key })]).catch(() => {})
  }

  async put(
    key: string,
    entry: NewEntry,
    claim?: KeyClaim,
    call?: WriteOptions,
  ): Promise<number | undefined> {
    if (claim === undefined) return (await this.#change(key, this.#puts(key, entry), call))[0]
    let reply: PlainReply | undefined
    try {
      const isListed = { op: 'expectMember', key: this.#claims, value: key } as const
      reply = await this.#write(key, [isListed, ...this.#endClaim(claim), ...this.#puts(key, entry)], call)
      return reply?.[0]
    } finally {
      if (reply === undefined) await this.giveUp(claim)
    }
  }

  // The job's transaction commits the write, and the entry follows. If the process dies between them, the value shows
  // once it is saved. `settle` deletes the ticket, so that a slow writer cannot mark a saved value as pending.
  async putPending(key: string, entry: NewEntry, job: JobWrites, call: WriteOptions = {}): Promise<number> {
    const pending = { ...entry, ttlMs: pendingMs, extraMs: 0 }
    // Refuses a bad value or key before the job is stored.
    this.#puts(key, pending)
    const ticket = this.#ticketKey(job.id)
    const unfenced = { ...call, fence: undefined }
    const issue = { op: 'put', key: ticket, value: '1', ttlMs: this.#pinned(ticketMs) } as const
    const [ticketRevision] = (await this.#write(key, [issue], unfenced)) as PlainReply
    let order: number | undefined
    try {
      order = (await writeTxn(this.#parts.store, { compare: job.compare, then: job.then }, call)).revision
      return await this.#showPending(key, pending, { id: job.id, order, ticketRevision }, unfenced)
    } catch (error) {
      this.#write(key, [{ op: 'delete', key: ticket }]).catch(() => {})
      throw order === undefined ? error : withOutcome(asAlthingError(error), 'unknown')
    }
  }

  /** Writes a stored job's value and mark. `order`, the job's revision in the store, decides between two writers. */
  async #showPending(key: string, entry: NewEntry, job: StoredJob, call: WriteOptions): Promise<number> {
    const ticket = this.#ticketKey(job.id)
    const discard = { op: 'delete', key: ticket } as const
    let steps: PlainStep[] = [
      { op: 'expect', key: ticket, revision: job.ticketRevision },
      ...this.#puts(key, entry, `${encodeURIComponent(job.id)}:${job.order}`),
      { op: 'put', key: this.#markKey(key), value: job.id, ttlMs: this.#pinned(pendingMs) },
    ]
    for (;;) {
      const { revision, job: other = '' } = await this.read(key, call)
      const isOvertaken = revision > job.ticketRevision && Number(other.split(':')[1]) > job.order
      const isUnchanged = { op: 'expect', key: this.#entryKey(key), revision } as const
      const reply = await this.#write(key, isOvertaken ? [discard] : [isUnchanged, ...steps, discard], call)
      if (reply !== undefined) return reply[0]
      // Without the ticket, the job has already saved the value. So the entry is deleted, and the source is read.
      if (!(await this.#get(key, ticket, call))) steps = this.#deletes(key)
    }
  }

  async settle(key: string, entry: NewEntry, job: string): Promise<void> {
    for (;;) {
      const { revision, job: pending = '' } = await this.read(key)
      const steps: PlainStep[] = [
        { op: 'expect', key: this.#entryKey(key), revision },
        { op: 'delete', key: this.#ticketKey(job) },
      ]
      // The entry of another job stays, since that write is still to come.
      if (pending === '') steps.push(...this.#deletes(key))
      else if (pending.split(':')[0] === encodeURIComponent(job))
        steps.push(...this.#puts(key, entry), { op: 'delete', key: this.#markKey(key) })
      if (pending === '') await this.unmark(key, job)
      if (await this.#write(key, steps)) return
    }
  }

  async unmark(key: string, job: string): Promise<void> {
    const mark = this.#markKey(key)
    const { value, revision = 0 } = (await this.#get(key, mark)) ?? {}
    if (value === job) await this.#write(key, deleteIfUnchanged(mark, revision))
  }

  async delete(key: string, call?: WriteOptions): Promise<{ revision: number; deleted: number }> {
    const [revision, deleted = 0] = await this.#change(key, this.#deletes(key), call)
    return { revision, deleted }
  }

  async deleteTagged(tag: string, call?: WriteOptions): Promise<number> {
    const set = this.#tagKey(keySegment('tag', tag))
    await this.#outdateLoads(call)
    const deleted = await this.#deleteMembers(set, (key) => this.#entryKey(key), call)
    // Processes may hold entries that an evicted set has listed.
    if (this.#keys.mayEvict) await this.#keys.write(0, [this.#notice({ all: true })], call)
    return deleted
  }

  /** The sets of tags are left to expire. */
  async clear(call?: WriteOptions): Promise<number> {
    await this.#outdateLoads(call)
    let deleted = 0
    for await (const { partition, keys } of this.#keys.scan(`${plainEntriesPrefix}${this.#segment}/`, call)) {
      const deletes = keys.map((key): PlainStep => ({ op: 'delete', key }))
      deleted += deletedBy(await this.#keys.write(partition, deletes, call))
    }
    await this.#keys.write(0, [this.#notice({ all: true })], call)
    return deleted
  }

  /** Checks that all of an entry's tags list it. If one does not, it deletes the entry. */
  async #checkTags(key: string, revision: number, tags: string[], call?: CallOptions): Promise<boolean> {
    const partition = this.#keys.partitionOf(key)
    const entry = this.#entryKey(key)
    const listed = await Promise.all(
      tags.map((tag) => this.#keys.hasMember(partition, this.#tagKey(tag), key, call)),
    )
    // A newer entry may have listed the key again.
    if (listed.every(Boolean)) return (await this.#keys.get(partition, entry, call))?.revision === revision
    await this.#write(key, deleteIfUnchanged(entry, revision), call)
    return false
  }

  #change(key: string, steps: readonly PlainStep[], call?: WriteOptions): Promise<PlainReply> {
    if (this.#isFenceElsewhere(call)) return this.#changeUnderClaim(key, steps, call)
    return this.#write(key, steps, call) as Promise<PlainReply>
  }

  #isFenceElsewhere(call?: WriteOptions): boolean {
    return call?.fence !== undefined && this.#keys.partitions > 1
  }

  // Applies a fenced change when the fence is in another partition, and so cannot be checked atomically. The write
  // requires a claim from before the check. Every change of a key ends its claim, so this write cannot follow a
  // change by the fence's next holder. Any process's claim will do.
  async #changeUnderClaim(
    key: string,
    steps: readonly PlainStep[],
    call?: WriteOptions,
  ): Promise<PlainReply> {
    const partition = this.#keys.partitionOf(key)
    const load = this.#claimKey(key)
    for (;;) {
      const seen = (await this.#keys.get(partition, load, call))?.revision ?? 0
      const isClaimed = seen > 0 && (await this.#keys.hasMember(partition, this.#claims, key, call))
      // A full server accepts an empty value, so deletes still work.
      const ownClaim = isClaimed
        ? undefined
        : await this.#claim(key, '', seen, [], { ...call, fence: undefined })
      if (!isClaimed && ownClaim === undefined) continue
      const isListed = { op: 'expectMember', key: this.#claims, value: key } as const
      const ending = ownClaim
        ? this.#endClaim(ownClaim)
        : [{ op: 'expect', key: load, revision: seen } as const]
      let reply: PlainReply | undefined
      try {
        reply = await this.#write(key, [isListed, ...ending, ...steps], call)
        if (reply !== undefined) return reply
      } finally {
        if (ownClaim !== undefined && reply === undefined) await this.giveUp(ownClaim)
      }
    }
  }

  async #outdateLoads(call?: WriteOptions): Promise<void> {
    await this.#deleteMembers(this.#claims, (key) => this.#claimKey(key), call)
    await this.#keys.write(0, [this.#notice({ loads: true })], call)
  }

  /** Deletes the keys that a set lists, in all partitions, and counts them. */
  async #deleteMembers(set: string, keyOf: (member: string) => string, call?: WriteOptions): Promise<number> {
    let deleted = 0
    const drain = async (_: unknown, partition: number): Promise<void> => {
      for (let more = true; more;) {
        const keys = await this.#keys.members(partition, set, membersPerStep, call)
        if (keys.length === 0) return
        const steps = keys.flatMap((value): PlainStep[] => [
          { op: 'delete', key: keyOf(value) },
          { op: 'removeMember', key: set, value },
        ])
        const reply = await this.#keys.write(partition, [...steps, this.#notice({ keys })], call)
        deleted += deletedBy(reply)
        more = keys.length === membersPerStep
      }
    }
    await Promise.all(Array.from({ length: this.#keys.partitions }, drain))
    return deleted
  }

  async #claim(
    key: string,
    value: string,
    seen: number,
    first: readonly PlainStep[],
    { signal, ...call }: WriteOptions = {},
  ): Promise<KeyClaim | undefined> {
    const { world, claimTtlMs: ttlMs } = this.#parts
    const load = this.#claimKey(key)
    const listed = { op: 'addMember', key: this.#claims, value: key, ttlMs } as const
    const untilMs = world.clock.monotonicMs() + ttlMs
    if (signal?.aborted) throw abortedError(signal)
    // The write takes no signal, or others would wait for a claim whose reply nobody has read.
    const steps: PlainStep[] = [...first, { op: 'put', key: load, value, ttlMs }, listed, { op: 'nextToken' }]
    const reply = await this.#write(key, [{ op: 'expect', key: load, revision: seen }, ...steps], call)
    if (reply === undefined) return undefined
    const [revision] = reply
    const lease = { isValid: world.clock.monotonicMs() < untilMs }
    const claim = { key, revision, token: reply.at(-1) as number, lease }
    this.#renew(claim, [
      { op: 'expect', key: load, revision },
      { op: 'expectMember', key: this.#claims, value: key },
      { op: 'expire', key: load, ttlMs },
      listed,
    ])
    if (!signal?.aborted) return claim
    await this.giveUp(claim)
    throw abortedError(signal)
  }

  #renew(claim: KeyClaim, steps: readonly PlainStep[]): void {
    const { world, claimTtlMs } = this.#parts
    const renew = async (): Promise<void> => {
      const isHeld = await this.#write(claim.key, steps).then(
        Boolean,
        (error: unknown) => !isAlthingError(error, 'closed'),
      )
      if (this.#renewals.delete(claim) && isHeld) this.#renew(claim, steps)
    }
    const timer = world.timers.after(claimTtlMs / 4, () => void detached(renew))
    this.#renewals.set(claim, timer)
  }

  /** Stops renewing the claim, and returns the steps that require and unlist it. */
  #endClaim(claim: KeyClaim): PlainStep[] {
    const { key, revision } = claim
    this.#renewals.get(claim)?.cancel()
    this.#renewals.delete(claim)
    return [
      { op: 'expect', key: this.#claimKey(key), revision },
      { op: 'removeMember', key: this.#claims, value: key },
    ]
  }

  #puts(key: string, entry: NewEntry, job = ''): PlainStep[] {
    const json = storedJson('value', entry.value, valueDialects.store)
    const limit = storeLimits.valueBytesMax
    // A character has at most three bytes, so short values need no measuring.
    if (json.length > limit / 3 && Buffer.byteLength(json) > limit)
      throw tooLarge(Buffer.byteLength(json), limit)
    const tags = entry.tags.map((tag) => keySegment('tag', tag))
    const times = `${Math.floor(this.#parts.world.clock.wallMs()).toString(36)},${entry.ttlMs.toString(36)}`
    const stamp = entry.stamp === undefined ? '' : `.${entry.stamp}`
    const header = [times + stamp, job, ...(this.#keys.mayEvict && job === '' ? tags : [])].join(',')
    const ttlMs = entry.ttlMs + entry.extraMs
    const entryTtlMs = job === '' ? ttlMs : this.#pinned(ttlMs)
    return [
      { op: 'put', key: this.#entryKey(key), value: `${header} ${json}`, ttlMs: entryTtlMs },
      { op: 'delete', key: this.#claimKey(key) },
      this.#notice({ keys: [key], unsaved: job ? true : undefined }),
      ...tags.map((tag): PlainStep => ({ op: 'addMember', key: this.#tagKey(tag), value: key, ttlMs })),
    ]
  }

  /** The TTL of a key that must not be evicted. A server that runs queues evicts only keys that expire. */
  #pinned(ttlMs: number): number {
    return this.#keys.mayEvict ? Infinity : ttlMs
  }

  #deletes(key: string): PlainStep[] {
    return [
      { op: 'delete', key: this.#entryKey(key) },
      { op: 'delete', key: this.#claimKey(key) },
      this.#notice({ keys: [key] }),
    ]
  }

  /** Reads one of the plain keys that belong to this cache key. */
  #get(key: string, plainKey: string, call?: CallOptions): Promise<PlainValue | undefined> {
    return this.#values.get(this.#keys.partitionOf(key), plainKey, call)
  }

  #write(key: string, steps: readonly PlainStep[], call?: WriteOptions): Promise<PlainReply | undefined> {
    return this.#values.write(this.#keys.partitionOf(key), steps, call)
  }

  #notice(change: Omit<CacheChange, 'cache'>): PlainStep {
    return { op: 'notify', value: JSON.stringify({ cache: this.#name, ...change }) }
  }

  #entryKey(key: string): string {
    return `${plainEntriesPrefix}${this.#segment}/${segmentOf(key)}`
  }

  #claimKey(key: string): string {
    return `${this.#claims}/${segmentOf(key)}`
  }

  #markKey(key: string): string {
    return `u/${this.#segment}/${segmentOf(key)}`
  }

  #ticketKey(job: string): string {
    return `w/${this.#segment}/${job}`
  }

  #tagKey(segment: string): string {
    return `t/${this.#segment}/${segment}`
  }
}

function tooLarge(bytes: number, limit: number): Error {
  return refusal('too-large', `value has ${bytes} bytes, but at most ${limit} are allowed`, {
    field: 'value',
    limit,
  })
}

function deleteIfUnchanged(key: string, revision: number): PlainStep[] {
  const isUnchanged = { op: 'expect', key, revision } as const
  return [isUnchanged, { op: 'delete', key }]
}

function deletedBy(reply: PlainReply | undefined): number {
  return reply?.slice(1).reduce((sum, each) => sum + each, 0) ?? 0
}
