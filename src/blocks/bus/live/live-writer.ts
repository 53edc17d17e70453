import { LinkedSignal } from '../../../core/base/any-signal.ts'
import { detached } from '../../../core/base/async-context.ts'
import type { Addressee } from '../../../core/block/addressed-watch.ts'
import { fenceCompare, fencedTxn } from '../../../core/block/fencing.ts'
import { insist } from '../../../core/block/insist.ts'
import { isAbsent, recordIn, writtenAt } from '../../../core/block/key-operations.ts'
import { randomId } from '../../../core/block/names.ts'
import {
  type AlthingError,
  invalidArgument,
  isAlthingError,
  refusal,
} from '../../../core/contracts/errors.ts'
import { every } from '../../../core/contracts/every.ts'
import type { Compare, Operation } from '../../../core/contracts/store.ts'
import { valueJson } from '../../../core/contracts/values.ts'
import { settledWithin, untilAborted } from '../../../core/contracts/waiting.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import type { LiveParts } from './live-parts.ts'
import { belongsTo, type Head, pageKey, withChunks } from './live-records.ts'
import type { LiveOutput, LiveOwner } from './live-types.ts'

const maxChunkBytes = 128 * 1024
const maxAttemptBytes = 16 * 1024 * 1024
/** Every write repeats the head's chunks, so pages start small. They grow to keep an attempt below 3,000 keys. */
const pageBytes = { first: 512, growth: 4 }
/** How long a failed attempt delays its error to tell the followers. */
const interruptMs = 1_000
/** A write notices a stop by itself. After this long without one, the writer watches its head. */
const silenceMs = 400

/** One attempt at a live stream. Each write requires the head to be as this writer left it, which fences it. */
export class LiveWriter {
  readonly #parts: LiveParts
  readonly #key: string
  readonly #owner: LiveOwner
  readonly #retentionMs: number
  /** Nothing more is stored. */
  readonly #stopped: LinkedSignal
  /** Nothing more is accepted. */
  readonly #aborted: LinkedSignal
  #head: Omit<Head, 'chunks'> = { id: '', attempt: 0, token: 0, state: 'open', start: 0 }
  #revision = 0
  #lease = 0
  /** The chunks in the head, and those that wait for a write, as JSON. */
  #tail: string[] = []
  readonly #pending: string[] = []
  #tailBytes = 0
  #totalBytes = 0
  #pageBytes = pageBytes.first
  #wantedState: Head['state'] = 'open'
  #hasReturned = false
  #saving: Promise<void> | undefined
  #silence: Timer | undefined
  readonly #headWatcher: Addressee = {
    heard: () => void this.#checkHead(),
    missed: () => void this.#checkHead(),
  }

  constructor(parts: LiveParts, key: string, owner: LiveOwner, retentionMs: number) {
    this.#parts = parts
    this.#key = key
    this.#owner = owner
    this.#retentionMs = retentionMs
    this.#stopped = new LinkedSignal([parts.closing])
    this.#aborted = new LinkedSignal([this.#stopped.signal, ...new Set([owner.signal, owner.lost])])
  }

  async run<Result>(work: (output: LiveOutput<unknown>) => Result, ends: boolean): Promise<Awaited<Result>> {
    const { world } = this.#parts
    const { signal } = this.#aborted
    let renewals: Timer | undefined
    try {
      const id = randomId(world)
      await this.#unlessAborted(detached(() => insist(world, signal, () => this.#open(id))))
      renewals = detached(() => every(world.timers, this.#retentionMs / 3, () => this.#renew()))
      detached(() => this.#watchWhenSilent())
      const result = await work({ signal, write: (chunk) => this.#write(chunk), flush: () => this.#flush() })
      signal.throwIfAborted()
      await this.#unlessAborted(this.#finish(ends ? 'ended' : 'open'))
      this.#aborted.release()
      return result
    } catch (error) {
      if (renewals === undefined) throw isAlthingError(error, 'lease-not-found') ? expired() : error
      // Libraries replace the signal's reason with an error of their own.
      this.#stopped.signal.throwIfAborted()
      await settledWithin(world, this.#finish('interrupted'), interruptMs)
      throw error
    } finally {
      renewals?.cancel()
      this.#unwatch()
      this.#stopped.abort(finished())
    }
  }

  async #open(id: string): Promise<void> {
    const { store, reads, writes } = this.#parts
    const { signal } = this.#aborted
    const key = this.#key
    const { lease } = await store.grantLease({ ttlMs: this.#retentionMs }, { signal })
    const { fence } = this.#owner
    const token = fence === undefined ? this.#owner.token : undefined
    for (;;) {
      const [stored] = await reads.read([key])
      // Attempts in one process share a token. The earlier one's signal fires before the later one starts.
      signal.throwIfAborted()
      const former = stored && recordIn<Head>(stored)
      if (stored !== undefined && former?.id === id) {
        // An earlier try was applied although its reply was lost.
        this.#revision = stored.modRevision
        this.#lease = stored.lease
        return
      }
      if (token !== undefined && token < (former?.token ?? 0)) throw superseded()
      const attempt = (former?.attempt ?? 0) + 1
      this.#head = { id, attempt, token: token ?? 0, state: 'open', start: 0 }
      const revision = await writes.write({
        compare: [...(former === undefined ? [isAbsent(key)] : belongsTo(key, former.id)), ...this.#fence()],
        then: [{ op: 'put', key, value: withChunks(this.#head, []), lease }],
      })
      if (revision !== undefined) {
        this.#revision = revision
        this.#lease = lease
        return
      }
      // Throws if the fence was the condition that failed.
      if (fence !== undefined) await fencedTxn(store, fence, {}, { signal })
    }
  }

  #fence(): Compare[] {
    return this.#owner.fence === undefined ? [] : [fenceCompare(this.#owner.fence)]
  }

  #write(chunk: unknown): void {
    this.#aborted.signal.throwIfAborted()
    if (this.#hasReturned) throw finished()
    const text = valueJson('chunk', chunk)
    if (text === '') throw invalidArgument('chunk', chunk, 'a JSON value')
    const bytes = Buffer.byteLength(text)
    if (bytes > maxChunkBytes) throw tooLarge('chunk', bytes, maxChunkBytes)
    if (this.#totalBytes + bytes > maxAttemptBytes)
      throw tooLarge('output', this.#totalBytes + bytes, maxAttemptBytes)
    this.#totalBytes += bytes
    this.#pending.push(text)
    this.#startSaving()
  }

  async #flush(): Promise<void> {
    await this.#unlessAborted(this.#saving ?? Promise.resolve())
  }

  async #finish(state: Head['state']): Promise<void> {
    this.#hasReturned = true
    if (this.#head.state === 'open') this.#wantedState = state
    this.#startSaving()
    await Promise.all([this.#saving, detached(() => this.#renew())])
  }

  #unlessAborted(promise: Promise<void>): Promise<void> {
    return untilAborted(promise, this.#aborted.signal, ({ reason }) => reason)
  }

  #hasChanges(): boolean {
    return this.#pending.length > 0 || this.#head.state !== this.#wantedState
  }

  #startSaving(): void {
    if (this.#hasChanges()) this.#saving ??= detached(() => this.#saveAll())
  }

  async #saveAll(): Promise<void> {
    this.#unwatch()
    try {
      while (this.#hasChanges()) await this.#parts.pace.run(() => this.#saveBatch())
    } catch (error) {
      this.#stop(error)
    }
    this.#saving = undefined
    this.#watchWhenSilent()
  }

  #watchWhenSilent(): void {
    const { world, heads } = this.#parts
    if (this.#hasReturned || this.#stopped.signal.aborted) return
    this.#silence = world.timers.after(silenceMs, () => heads.add(this.#key, this.#headWatcher))
  }

  #unwatch(): void {
    this.#silence?.cancel()
    this.#parts.heads.remove(this.#key, this.#headWatcher)
  }

  async #checkHead(): Promise<void> {
    const { world, reads } = this.#parts
    const revision = this.#revision
    try {
      const [stored] = await insist(world, this.#stopped.signal, () => reads.read([this.#key]))
      if (this.#saving !== undefined || this.#revision !== revision || this.#hasReturned) return
      if (stored?.modRevision !== revision) this.#stop(stored === undefined ? expired() : superseded())
    } catch (error) {
      this.#stop(error)
    }
  }

  async #saveBatch(): Promise<void> {
    const { world, reads, writes } = this.#parts
    const { signal } = this.#stopped
    signal.throwIfAborted()
    const key = this.#key
    const page = this.#tailBytes >= this.#pageBytes ? [this.#sealPage()] : []
    this.#fillTail()
    if (this.#pending.length === 0) this.#head = { ...this.#head, state: this.#wantedState }
    const value = withChunks(this.#head, this.#tail)
    const compare = [writtenAt(key, this.#revision), ...(this.#head.state === 'ended' ? this.#fence() : [])]
    const then: Operation[] = [{ op: 'put', key, value, lease: this.#lease }, ...page]
    this.#revision = await insist(world, signal, async () => {
      const revision = await writes.write({ compare, then })
      if (revision !== undefined) return revision
      // An earlier try may have been applied although its reply was lost.
      const [stored] = await reads.read([key])
      if (stored !== undefined && Buffer.compare(stored.value, value) === 0) return stored.modRevision
      throw stored === undefined ? expired() : superseded()
    })
  }

  #sealPage(): Operation {
    const { id, start } = this.#head
    const value = withChunks({ start }, this.#tail)
    this.#head = { ...this.#head, start: start + this.#tail.length }
    this.#tail = []
    this.#tailBytes = 0
    this.#pageBytes += pageBytes.growth
    return { op: 'put', key: pageKey(id, this.#head.start), value, lease: this.#lease }
  }

  #fillTail(): void {
    let count = 0
    for (const text of this.#pending) {
      if (this.#tailBytes >= maxChunkBytes) break
      this.#tail.push(text)
      this.#tailBytes += Buffer.byteLength(text) + 1
      count += 1
    }
    this.#pending.splice(0, count)
  }

  async #renew(): Promise<void> {
    const { store, world } = this.#parts
    const { signal } = this.#stopped
    await insist(world, signal, () => store.keepLeaseAlive(this.#lease, { signal })).catch((error: unknown) =>
      this.#stop(error),
    )
  }

  #stop(error: unknown): void {
    this.#stopped.abort(isAlthingError(error, 'lease-not-found') ? expired() : error)
  }
}

function superseded(): AlthingError {
  return refusal(
    'stale-token',
    'this attempt no longer owns the live stream: it was replaced or ended, for example by a retry of the same job',
  )
}

function expired(): AlthingError {
  return refusal(
    'lost',
    'the live stream expired because this process could not renew it within its retention',
  )
}

function finished(): AlthingError {
  return refusal('closed', 'the live output is closed because the function passed to produce has finished')
}

function tooLarge(field: string, bytes: number, limit: number): AlthingError {
  return refusal('too-large', `${field} has ${bytes} bytes as JSON, but the limit is ${limit}`, {
    field,
    limit,
  })
}
