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

type Parts = Pick<SharedEntriesParts, 'store' | 'world' | 'claimTtlMs'>

/**
 * The shared level on plain keys. All that concerns one key is in one partition:
 *
 *     c/CACHE/KEY   the entry: time written, ttl (perhaps with `.STAMP`), job, tags, a space, and the value's JSON
 *     l/CACHE/KEY   the claim to load or write it
 *     l/CACHE       the set of claimed keys
 *     t/CACHE/TAG   the set of keys with the tag
 *     u/CACHE/KEY   the job of the latest write-behind value, until that is saved
 *     w/CACHE/JOB   the ticket to show the value of a write-behind job
 *
 * Any of them may be evicted. So a claim or a tagged entry counts only while its sets list it.
 */
export class PlainEntries<Value> implements SharedLevel<Value> {
  readonly #parts: Parts
  readonly #keys: PlainKeys
  readonly #name: string
  readonly #segment: string
  readonly #claims: string
  readonly #renewals = new Map<KeyClaim, Timer>()
  #missesInARow = 0

  constructor(parts: Parts, keys: PlainKeys, name: string) {
    this.#parts = parts
    this.#keys = keys
    this.#name = name
    this.#segment = keySegment('name', name)
    this.#claims = `l/${this.#segment}`
  }

  get expectsMiss(): boolean {
    return this.#missesInARow >= 2
  }

  async read(key: string, call?: CallOptions): Promise<Reading<Value> & { readonly job?: string }> {
    const entry = this.#entry(key)
    const partition = this.#keys.partitionOf(key)
    const stored = await this.#keys.get(partition, entry, call)
    if (stored === undefined) return { found: undefined, revision: 0, isTaken: false }
    const { revision, value: text } = stored
    const at = text.indexOf(' ')
    const [written = '', ttl = '', job, ...tags] = text.slice(0, at).split(',')
    if (tags.length > 0 && !(await this.#isListed(key, revision, tags, call)))
      return await this.read(key, call)
    this.#missesInARow = 0
    const value = at + 1 === text.length ? undefined : (parseExactJson(text.slice(at + 1), 'store') as Value)
    const ageMs = Math.max(0, this.#parts.world.clock.wallMs() - Number.parseInt(written, 36))
    const dot = ttl.indexOf('.')
    const stamp = dot < 0 ? undefined : ttl.slice(dot + 1)
    return {
      found: { value, revision, ageMs, ttlMs: Number.parseInt(ttl, 36), stamp, isUnsaved: !!job },
      revision,
      isTaken: false,
      job,
    }
  }

  /** `mark`: the key's mark of an unsaved value, which the first try expects to be absent. */
  async claimLoad(
    key: string,
    seen: number,
    call?: WriteOptions,
    mark?: PlainValue,
  ): Promise<KeyClaim | Reading<Value>> {
    const unchanged: PlainStep[] = [
      { op: 'expect', key: this.#entry(key), revision: seen },
      { op: 'expect', key: this.#mark(key), revision: mark?.revision ?? 0 },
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
    const newest = await this.#keys.get(this.#keys.partitionOf(key), this.#mark(key), call)
    if (newest?.revision === mark?.revision) return { ...reading, isTaken: true }
    return await this.claimLoad(key, seen, call, newest)
  }

  async claimWrite(key: string, call?: WriteOptions): Promise<KeyClaim | undefined> {
    const steps: PlainStep[] = [{ op: 'delete', key: this.#entry(key) }, this.#changed({ keys: [key] })]
    for (let seen = 0; ; ) {
      const claim = await this.#claim(key, 'write', seen, steps, call)
      if (claim !== undefined) {
        // The fence may have ended between its check and the claim.
        if (this.#isFencedApart(call))
          await writeTxn(this.#parts.store, {}, call).catch(async (error: unknown) => {
            await this.giveUp(claim)
            throw error
          })
        return claim
      }
      const taken = await this.#keys.get(this.#keys.partitionOf(key), this.#load(key), call)
      if (taken?.value === 'write') return undefined
      seen = taken?.revision ?? 0
    }
  }

  async giveUp(claim: KeyClaim): Promise<void> {
    const { key } = claim
    const steps: PlainStep[] = [...this.#ending(claim), { op: 'delete', key: this.#load(key) }]
    // Otherwise it expires.
    await this.#write(key, [...steps, this.#changed({ freed: key })]).catch(() => {})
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
      reply = await this.#write(key, [isListed, ...this.#ending(claim), ...this.#puts(key, entry)], call)
      return reply?.[0]
    } finally {
      if (reply === undefined) await this.giveUp(claim)
    }
  }

  /**
   * The job's transaction commits the write, and the entry follows. If the process dies between them, the value shows once it is saved.
   * {@link settle} takes the ticket away, so a slow writer cannot mark a saved value as pending.
   */
  async putPending(key: string, entry: NewEntry, job: JobWrites, call: WriteOptions = {}): Promise<number> {
    const pending = { ...entry, ttlMs: pendingMs, extraMs: 0 }
    // Refuses a bad value or key before the job is stored.
    this.#puts(key, pending)
    const ticket = this.#ticket(job.id)
    const discard = { op: 'delete', key: ticket } as const
    const unfenced = { ...call, fence: undefined }
    const issue = { op: 'put', key: ticket, value: '1', ttlMs: this.#pinned(ticketMs) } as const
    const [issued] = (await this.#write(key, [issue], unfenced)) as PlainReply
    let order: number | undefined
    try {
      order = (await writeTxn(this.#parts.store, { compare: job.compare, then: job.then }, call)).revision
      const puts = this.#puts(key, pending, `${encodeURIComponent(job.id)}:${order}`)
      puts.push({ op: 'put', key: this.#mark(key), value: job.id, ttlMs: this.#pinned(pendingMs) })
      for (let steps: PlainStep[] = [{ op: 'expect', key: ticket, revision: issued }, ...puts]; ; ) {
        const { revision, job: other = '' } = await this.read(key, unfenced)
        const isOvertaken = revision > issued && Number(other.split(':')[1]) > order
        const isUnchanged = { op: 'expect', key: this.#entry(key), revision } as const
        const reply = await this.#write(
          key,
          isOvertaken ? [discard] : [isUnchanged, ...steps, discard],
          unfenced,
        )
        if (reply !== undefined) return reply[0]
        if (!(await this.#keys.get(this.#keys.partitionOf(key), ticket, unfenced))) steps = this.#deletes(key)
      }
    } catch (error) {
      this.#write(key, [discard]).catch(() => {})
      throw order === undefined ? error : withOutcome(asAlthingError(error), 'unknown')
    }
  }

  async settle(key: string, entry: NewEntry, job: string): Promise<void> {
    for (;;) {
      const { revision, job: pending = '' } = await this.read(key)
      const steps: PlainStep[] = [
        { op: 'expect', key: this.#entry(key), revision },
        { op: 'delete', key: this.#ticket(job) },
      ]
      // The entry of another job stays: that write is on its way.
      if (pending === '') steps.push(...this.#deletes(key))
      else if (pending.split(':')[0] === encodeURIComponent(job))
        steps.push(...this.#puts(key, entry), { op: 'delete', key: this.#mark(key) })
      if (pending === '') await this.unmark(key, job)
      if (await this.#write(key, steps)) return
    }
  }

  async unmark(key: string, job: string): Promise<void> {
    const mark = this.#mark(key)
    const { value, revision = 0 } = (await this.#keys.get(this.#keys.partitionOf(key), mark)) ?? {}
    if (value === job)
      await this.#write(key, [
        { op: 'expect', key: mark, revision },
        { op: 'delete', key: mark },
      ])
  }

  async delete(key: string, call?: WriteOptions): Promise<{ revision: number; deleted: number }> {
    const [revision, deleted = 0] = await this.#change(key, this.#deletes(key), call)
    return { revision, deleted }
  }

  async deleteTagged(tag: string, call?: WriteOptions): Promise<number> {
    const set = this.#tag(keySegment('tag', tag))
    await this.#outdateLoads(call)
    const deleted = await this.#drain(set, (key) => this.#entry(key), call)
    // Processes may hold entries that an evicted set has listed.
    if (this.#keys.mayEvict) await this.#keys.write(0, [this.#changed({ all: true })], call)
    return deleted
  }

  /** The sets of tags are left to expire. */
  async clear(call?: WriteOptions): Promise<number> {
    await this.#outdateLoads(call)
    let deleted = 0
    for await (const { partition, keys } of this.#keys.scan(`${plainEntriesPrefix}${this.#segment}/`, call))
      deleted += deletedBy(
        await this.#keys.write(
          partition,
          keys.map((key) => ({ op: 'delete', key })),
          call,
        ),
      )
    await this.#keys.write(0, [this.#changed({ all: true })], call)
    return deleted
  }

  /** Deletes an entry that one of its tags does not list. */
  async #isListed(key: string, revision: number, tags: string[], call?: CallOptions): Promise<boolean> {
    const partition = this.#keys.partitionOf(key)
    const entry = this.#entry(key)
    const listed = await Promise.all(
      tags.map((tag) => this.#keys.hasMember(partition, this.#tag(tag), key, call)),
    )
    // A newer entry may have listed the key again.
    if (listed.every(Boolean)) return (await this.#keys.get(partition, entry, call))?.revision === revision
    await this.#write(
      key,
      [
        { op: 'expect', key: entry, revision },
        { op: 'delete', key: entry },
      ],
      call,
    )
    return false
  }

  #change(key: string, steps: readonly PlainStep[], call?: WriteOptions): Promise<PlainReply> {
    if (this.#isFencedApart(call)) return this.#changeUnderClaim(key, steps, call)
    return this.#write(key, steps, call) as Promise<PlainReply>
  }

  #isFencedApart(call?: WriteOptions): boolean {
    return call?.fence !== undefined && this.#keys.partitions > 1
  }

  /**
   * Every change of a key ends its claim. So a write that needs a claim from before its fence was checked cannot follow
   * a change by the next holder. Any client's claim will do.
   */
  async #changeUnderClaim(
    key: string,
    steps: readonly PlainStep[],
    call?: WriteOptions,
  ): Promise<PlainReply> {
    const partition = this.#keys.partitionOf(key)
    const load = this.#load(key)
    for (;;) {
      const seen = (await this.#keys.get(partition, load, call))?.revision ?? 0
      const stands = seen > 0 && (await this.#keys.hasMember(partition, this.#claims, key, call))
      // A full server accepts an empty value, so deletes still work.
      const own = stands ? undefined : await this.#claim(key, '', seen, [], { ...call, fence: undefined })
      if (!stands && own === undefined) continue
      const isListed = { op: 'expectMember', key: this.#claims, value: key } as const
      const ending = own ? this.#ending(own) : [{ op: 'expect', key: load, revision: seen } as const]
      let reply: PlainReply | undefined
      try {
        reply = await this.#write(key, [isListed, ...ending, ...steps], call)
        if (reply !== undefined) return reply
      } finally {
        if (own !== undefined && reply === undefined) await this.giveUp(own)
      }
    }
  }

  async #outdateLoads(call?: WriteOptions): Promise<void> {
    await this.#drain(this.#claims, (key) => this.#load(key), call)
    await this.#keys.write(0, [this.#changed({ loads: true })], call)
  }

  /** Deletes the keys that a set lists, in all partitions, and counts them. */
  async #drain(set: string, keyOf: (member: string) => string, call?: WriteOptions): Promise<number> {
    let deleted = 0
    const drain = async (_: unknown, partition: number): Promise<void> => {
      for (let more = true; more; ) {
        const keys = await this.#keys.members(partition, set, membersPerStep, call)
        if (keys.length === 0) return
        const steps = keys.flatMap((value): PlainStep[] => [
          { op: 'delete', key: keyOf(value) },
          { op: 'removeMember', key: set, value },
        ])
        const reply = await this.#keys.write(partition, [...steps, this.#changed({ keys })], call)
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
    const load = this.#load(key)
    const listed = { op: 'addMember', key: this.#claims, value: key, ttlMs } as const
    const untilMs = world.clock.monotonicMs() + ttlMs
    if (signal?.aborted) throw abortedError(signal)
    // Without the signal: others would wait for a claim whose reply nobody has read.
    const steps: PlainStep[] = [...first, { op: 'put', key: load, value, ttlMs }, listed, { op: 'nextToken' }]
    const reply = await this.#write(key, [{ op: 'expect', key: load, revision: seen }, ...steps], call)
    if (reply === undefined) return undefined
    const [revision] = reply
    const claim = {
      key,
      revision,
      token: reply.at(-1) as number,
      lease: { isValid: world.clock.monotonicMs() < untilMs },
    }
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
    this.#renewals.set(
      claim,
      world.timers.after(claimTtlMs / 4, () => void detached(renew)),
    )
  }

  /** Stops renewing the claim, and returns the steps that require and unlist it. */
  #ending(claim: KeyClaim): PlainStep[] {
    const { key, revision } = claim
    this.#renewals.get(claim)?.cancel()
    this.#renewals.delete(claim)
    return [
      { op: 'expect', key: this.#load(key), revision },
      { op: 'removeMember', key: this.#claims, value: key },
    ]
  }

  #puts(key: string, entry: NewEntry, job = ''): PlainStep[] {
    const json = storedJson('value', entry.value, valueDialects.store)
    const limit = storeLimits.valueBytesMax
    if (json.length > limit / 3 && Buffer.byteLength(json) > limit)
      throw refusal(
        'too-large',
        `value has ${Buffer.byteLength(json)} bytes, but at most ${limit} are allowed`,
        { field: 'value', limit },
      )
    const tags = entry.tags.map((tag) => keySegment('tag', tag))
    const times = `${Math.floor(this.#parts.world.clock.wallMs()).toString(36)},${entry.ttlMs.toString(36)}`
    const stamp = entry.stamp === undefined ? '' : `.${entry.stamp}`
    const header = [times + stamp, job, ...(this.#keys.mayEvict && job === '' ? tags : [])].join(',')
    const ttlMs = entry.ttlMs + entry.extraMs
    return [
      {
        op: 'put',
        key: this.#entry(key),
        value: `${header} ${json}`,
        ttlMs: job === '' ? ttlMs : this.#pinned(ttlMs),
      },
      { op: 'delete', key: this.#load(key) },
      this.#changed({ keys: [key], unsaved: job ? true : undefined }),
      ...tags.map((tag): PlainStep => ({ op: 'addMember', key: this.#tag(tag), value: key, ttlMs })),
    ]
  }

  /** A server that runs queues evicts only keys that expire. */
  #pinned(ttlMs: number): number {
    return this.#keys.mayEvict ? Infinity : ttlMs
  }

  #deletes(key: string): PlainStep[] {
    return [
      { op: 'delete', key: this.#entry(key) },
      { op: 'delete', key: this.#load(key) },
      this.#changed({ keys: [key] }),
    ]
  }

  #write(key: string, steps: readonly PlainStep[], call?: WriteOptions): Promise<PlainReply | undefined> {
    return this.#keys.write(this.#keys.partitionOf(key), steps, call)
  }

  #changed(change: Omit<CacheChange, 'cache'>): PlainStep {
    return { op: 'notify', value: JSON.stringify({ cache: this.#name, ...change }) }
  }

  #entry(key: string): string {
    return `${plainEntriesPrefix}${this.#segment}/${segmentOf(key)}`
  }

  #load(key: string): string {
    return `${this.#claims}/${segmentOf(key)}`
  }

  #mark(key: string): string {
    return `u/${this.#segment}/${segmentOf(key)}`
  }

  #ticket(job: string): string {
    return `w/${this.#segment}/${job}`
  }

  #tag(segment: string): string {
    return `t/${this.#segment}/${segment}`
  }
}

function deletedBy(reply: PlainReply | undefined): number {
  return reply?.slice(1).reduce((sum, each) => sum + each, 0) ?? 0
}
