// Runs one attempt to write a live stream. New chunks go into the "tail", a list in the stream's head key, and move
// to a page when that is full. Each write requires the head to be as this writer left it, which fences a replaced
// writer. An attempt that appends writes a "part", and the head names it as `writer` until that is complete. A key for
// each batch would save little, since a put on PostgreSQL costs much the same whatever its value. Followers would also
// have to watch a range, and a fast stream would need compaction.
import { LinkedSignal } from '../../../core/base/any-signal.ts'
import { detached } from '../../../core/base/async-context.ts'
import type { Addressee } from '../../../core/block/addressed-watch.ts'
import { fenceCompare } from '../../../core/block/fencing.ts'
import { insist } from '../../../core/block/insist.ts'
import { writtenAt } from '../../../core/block/key-operations.ts'
import { type StepLife, stepLife } from '../../../core/block/step-origin.ts'
import { withTurn } from '../../../core/block/with-turn.ts'
import {
  type AlthingError,
  invalidArgument,
  isAlthingError,
  refusal,
} from '../../../core/contracts/errors.ts'
import { every } from '../../../core/contracts/every.ts'
import type { Compare, Operation } from '../../../core/contracts/store.ts'
import { valueJson, valueDialects } from '../../../core/contracts/values.ts'
import { settledWithin, untilAborted, untilFired } from '../../../core/contracts/waiting.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import { firstChunks } from './live-extensions.ts'
import { type Attempt, LiveOpening } from './live-opening.ts'
import { maxInlineBytes, pageWrites } from './live-pages.ts'
import type { LiveParts } from './live-parts.ts'
import { chunksField, expired, type Head, headIn, pageKey, superseded, withChunks } from './live-records.ts'
import type { LiveOutput } from './live-types.ts'

const maxChunkBytes = 2 * 1024 * 1024
export const maxAttemptBytes = 16 * 1024 * 1024
/** Every write repeats the head's chunks, so pages start small. They grow, to keep an attempt below 3,000 keys. */
const pageBytes = { first: 512, growth: 4 }
/** How long a failed attempt delays its error, to inform the followers. */
const interruptMs = 1_000
/** A write notices by itself that it was replaced. After this long without one, the writer watches its head. */
const silenceMs = 400

export class LiveWriter {
  readonly #parts: LiveParts
  readonly #key: string
  readonly #attempt: Attempt
  readonly #step: StepLife | undefined
  /** Fires when nothing more may be stored. */
  readonly #stopped: LinkedSignal
  /** Fires when no more chunks are accepted. */
  readonly #aborted: LinkedSignal
  #head: Omit<Head, 'chunks'> = { id: '', attempt: 0, token: 0, state: 'open', start: 0 }
  #revision = 0
  #lease = 0
  /** The chunks in the head, and those that wait for a write, as JSON. */
  #tail: string[] = []
  readonly #pending: string[] = []
  #tailBytes = 0
  /** The tail as it was last stored. */
  #tailField = ''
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

  constructor(parts: LiveParts, attempt: Attempt) {
    const { key, owner } = attempt
    this.#parts = parts
    this.#key = key
    this.#attempt = attempt
    this.#step = owner[stepLife]?.()
    this.#stopped = new LinkedSignal([parts.closing])
    this.#aborted = new LinkedSignal([this.#stopped.signal, ...new Set([owner.signal, owner.lost])])
  }

  async run<Result>(work: (output: LiveOutput<unknown>) => Result): Promise<Awaited<Result>> {
    const { world } = this.#parts
    const { signal } = this.#aborted
    let renewals: Timer | undefined
    try {
      const ttlMs = await this.#unlessAborted(detached(() => this.#open()))
      renewals = detached(() => every(world.timers, ttlMs / 3, () => this.#renew()))
      detached(() => this.#watchWhenSilent())
      const result = await work({ signal, write: (chunk) => this.#write(chunk), flush: () => this.#flush() })
      signal.throwIfAborted()
      await this.#unlessAborted(this.#finish(this.#attempt.ends ? 'ended' : 'open'))
      this.#aborted.release()
      return result
    } catch (error) {
      const hasOpened = renewals !== undefined
      if (!hasOpened) throw isAlthingError(error, 'lease-not-found') ? expired() : error
      // Libraries replace the signal's reason with an error of their own.
      this.#stopped.signal.throwIfAborted()
      await settledWithin(world, this.#finish('interrupted'), interruptMs)
      throw error
    } finally {
      renewals?.cancel()
      this.#unwatch()
      this.#stopped.abort(closedError())
    }
  }

  /** Returns the TTL of the stream's lease. */
  async #open(): Promise<number> {
    const { signal } = this.#aborted
    if (this.#attempt.part !== undefined) await this.#takeTurn()
    const opening = new LiveOpening(this.#parts, this.#attempt, signal)
    const opened = await insist(this.#parts.world, signal, () => opening.open())
    this.#head = opened.head
    this.#revision = opened.revision
    this.#lease = opened.lease
    this.#tail = opened.tail
    this.#tailBytes = Buffer.byteLength(opened.tail.join())
    this.#tailField = chunksField(opened.tail)
    this.#totalBytes = opened.bytes
    // Pages grow linearly, so this is the size that they have reached after this many bytes.
    this.#pageBytes = Math.sqrt(pageBytes.first ** 2 + 2 * pageBytes.growth * opened.bytes)
    return opened.ttlMs
  }

  /** Waits for this process's other appends. Parallel steps would otherwise replace each other's unfinished parts. */
  #takeTurn(): Promise<void> {
    return new Promise((resolve) => {
      void withTurn(this.#parts, (turn) => {
        resolve(turn(this.#key))
        return Promise.race([untilFired(this.#stopped.signal), untilFired(this.#aborted.signal)])
      })
    })
  }

  #fence(): Compare[] {
    const { fence } = this.#attempt.owner
    return fence === undefined ? [] : [fenceCompare(fence)]
  }

  #write(chunk: unknown): void {
    this.#aborted.signal.throwIfAborted()
    if (this.#hasReturned) throw closedError()
    const text = valueJson('chunk', chunk, valueDialects.internal)
    if (text === '') throw invalidArgument('chunk', chunk, 'a JSON value')
    const bytes = Buffer.byteLength(text)
    const isLimited = this.#attempt.owner[firstChunks] === undefined
    if (isLimited && bytes > maxChunkBytes) throw tooLarge('chunk', bytes, maxChunkBytes)
    if (this.#totalBytes + bytes > maxAttemptBytes)
      throw tooLarge('output', this.#totalBytes + bytes, maxAttemptBytes)
    this.#totalBytes += bytes
    this.#pending.push(text)
    this.#step?.touch()
    this.#startSaving()
  }

  async #flush(): Promise<void> {
    await this.#unlessAborted(this.#saving ?? Promise.resolve())
  }

  async #finish(state: Head['state']): Promise<void> {
    this.#hasReturned = true
    if (this.#head.state === 'open') this.#wantedState = state
    this.#startSaving()
    // A workflow run's stream is not renewed here: its retention starts when the run ends.
    await Promise.all([this.#saving, this.#head.isHeld || detached(() => this.#renew())])
  }

  #unlessAborted<T>(promise: Promise<T>): Promise<T> {
    return untilAborted(promise, this.#aborted.signal, ({ reason }) => reason)
  }

  #hasChanges(): boolean {
    return this.#pending.length > 0 || this.#head.state !== this.#wantedState || this.#completesPart
  }

  get #completesPart(): boolean {
    return this.#hasReturned && this.#head.writer !== undefined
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

  /** With `end: false`, the work may end its own stream and go on. */
  #isExpectedEnd({ id, state, error }: Head): boolean {
    const { ends, part } = this.#attempt
    return !ends && part === undefined && id === this.#head.id && state === 'ended' && error === undefined
  }

  /** Stops an idle writer if another process has replaced or ended its stream. */
  async #checkHead(): Promise<void> {
    const { world, reads } = this.#parts
    const revision = this.#revision
    try {
      const [stored] = await insist(world, this.#stopped.signal, () => reads.read([this.#key]))
      if (this.#saving !== undefined || this.#revision !== revision || this.#hasReturned) return
      if (stored !== undefined && this.#isExpectedEnd(headIn(stored))) return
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
    const isLarge = Buffer.byteLength(this.#pending[0] ?? '') > maxInlineBytes
    const isFull = this.#tailBytes >= maxInlineBytes || Buffer.byteLength(this.#tailField) >= this.#pageBytes
    // A large chunk gets keys of its own, so the chunks before it must leave the head first.
    const page = isFull || (isLarge && this.#tailBytes > 0) ? [this.#sealPage()] : []
    if (isLarge) await this.#saveLargeChunk()
    this.#fillTail()
    if (this.#pending.length === 0 && this.#hasReturned)
      this.#head = { ...this.#head, state: this.#wantedState, writer: undefined, bytes: this.#totalBytes }
    this.#tailField = chunksField(this.#tail)
    const value = withChunks(this.#head, this.#tailField)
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

  /** Stores a chunk in pieces. Followers see it with the next write of the head, which fails if a piece was refused. */
  async #saveLargeChunk(): Promise<void> {
    const { world, writes } = this.#parts
    const { id, start } = this.#head
    const compare = [writtenAt(this.#key, this.#revision)]
    for (const piece of pageWrites(id, start, this.#pending.splice(0, 1), this.#lease))
      await insist(world, this.#stopped.signal, () => writes.write({ compare, then: [piece] }))
    this.#head = { ...this.#head, start: start + 1 }
  }

  #sealPage(): Operation {
    const { id, start } = this.#head
    const value = withChunks({ start }, this.#tailField)
    this.#head = { ...this.#head, start: start + this.#tail.length }
    this.#tail = []
    this.#tailBytes = 0
    this.#pageBytes += pageBytes.growth
    return { op: 'put', key: pageKey(id, this.#head.start), value, lease: this.#lease }
  }

  #fillTail(): void {
    let count = 0
    for (const text of this.#pending) {
      const bytes = Buffer.byteLength(text)
      if (this.#tailBytes >= maxInlineBytes || bytes > maxInlineBytes) break
      this.#tail.push(text)
      this.#tailBytes += bytes + 1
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

function closedError(): AlthingError {
  return refusal('closed', 'the live output is closed because the function passed to produce has finished')
}

function tooLarge(field: string, bytes: number, limit: number): AlthingError {
  const message = `${field} has ${bytes} bytes as JSON, but the limit is ${limit}`
  return refusal('too-large', message, { field, limit })
}
