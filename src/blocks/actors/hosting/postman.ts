import { LinkedSignal } from '../../../core/base/any-signal.ts'
import { detached } from '../../../core/base/async-context.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { AddressedWatch, type Addressee } from '../../../core/block/addressed-watch.ts'
import { keepWatching } from '../../../core/block/keep-watching.ts'
import { deleteKey, isPresent, writtenAt } from '../../../core/block/key-operations.ts'
import { loopFailed, reportFailure } from '../../../core/contracts/background-failure.ts'
import { untilBeatMs } from '../../../core/contracts/beat.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import {
  type Compare,
  type KeyValue,
  limitsOf,
  type Operation,
  type Store,
} from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { orderOf, sortable, type Tray } from '../actor-keys.ts'
import { type ActorParts, shownMethod } from '../actor-parts.ts'
import { deadLetterEntries } from '../dead-letters.ts'
import { Box, type Letter, type Pass } from './box.ts'
import type { Cell, Partition } from './cell.ts'
import type { OwnerReads } from './owner-reads.ts'

export interface PostmanOptions {
  readonly signal: AbortSignal
  readonly reads: OwnerReads
  readonly lingerMs: number
}

/** One attempt at a letter. It ends with exactly one of `done`, `later` and `failed`. */
export interface Delivery {
  readonly partition: Partition
  /** It must not start any more. */
  readonly isWithdrawn: () => boolean
  /** Its key has been deleted. */
  readonly done: () => void
  /** It did not start, so no attempt is counted. */
  readonly later: () => void
  readonly failed: (error: unknown) => void
}

/** How the keys of one tray are read and delivered. */
export interface Route {
  readonly tray: Tray
  /** `undefined` for a corrupt record. */
  letterOf(kv: KeyValue): (Letter & { deliver(delivery: Delivery): void }) | undefined
}

const pageSize = { min: 64, max: 1_024 }
const maxRecent = 512
const maxInFlight = 65_536
const retryMs = 1_000
/** Later timers are not even read. */
const horizonMs = 60_000
/** An outbox without a watch is also read every so many ticks, to find replayed dead letters. */
const pollTicks = 5
const watchFailure = 'could not watch for messages to actors'

/**
 * Delivers the tells, due timers or effects of a host's partitions. Each is a key that is deleted with its effect, so it
 * survives any crash. New letters come straight from the commit or the watch. A backlog stays in the store, and is read in passes.
 *
 * In a spread type, a host watches only mail, in each partition's home. It learns of timers and effects from its commits.
 */
export class Postman {
  readonly #parts: ActorParts
  readonly #route: Route
  readonly #root: string
  readonly #signal: AbortSignal
  readonly #reads: OwnerReads
  /** Under load, reads start this far apart. */
  readonly #readGapMs: number
  readonly #boxes = new Map<number, Box>()
  readonly #due = new Set<Box>()
  readonly #watchedRoot: string
  /** Of the main store, until the type is spread. */
  #watch: AddressedWatch | undefined
  #ticks = 0
  #inFlight = 0
  #isReading = false
  #isStopped = false

  constructor(parts: ActorParts, { signal, reads, lingerMs }: PostmanOptions, route: Route) {
    this.#parts = parts
    this.#route = route
    this.#root = `${parts.kind.keys.root}${route.tray}/`
    this.#signal = signal
    this.#reads = reads
    this.#readGapMs = lingerMs
    this.#isStopped = parts.isStandIn === true && route.tray !== 'outbox'
    // A host learns of effects from its commits. Others add one only by replaying, and so deleting, a dead letter.
    this.#watchedRoot = route.tray === 'outbox' ? `${parts.kind.keys.root}dead/` : this.#root
    this.#watch = new AddressedWatch({
      store: parts.store,
      world: parts.world,
      prefix: this.#watchedRoot,
      hasFolders: true,
      failure: watchFailure,
      subject: { actors: parts.kind.name },
    })
    signal.addEventListener('abort', () => this.#watch?.clear(), { once: true })
  }

  /** Call it once the type is spread. */
  spread(): void {
    this.#watch?.clear()
    this.#watch = undefined
  }

  /** Call it for each key that a commit has put. */
  stored({ index }: Partition, key: string, value: Uint8Array, revision: number | undefined): void {
    const box = this.#boxes.get(index)
    if (box === undefined || !key.startsWith(this.#root)) return
    if (revision === undefined) this.#ring(box, this.#untilDueMs({ key }))
    else
      this.#arrive(box, { key, value, createRevision: revision, modRevision: revision, version: 1, lease: 0 })
  }

  release({ index }: Partition): void {
    const box = this.#boxes.get(index)
    box?.watch?.stop()
    box?.alarm?.timer.cancel()
    this.#boxes.delete(index)
  }

  /** Also call it when actors of an open partition become available again. */
  open(partition: Partition): void {
    const box = this.#boxes.get(partition.index) ?? new Box(partition)
    this.#boxes.set(partition.index, box)
    this.#ring(box)
    if (box.watch === undefined && !this.#signal.aborted) this.#watchMain(box)
    const store = partition.seat?.isCurrent === true ? partition.seat.home.store : undefined
    if (this.#route.tray === 'mail' && store !== undefined && store !== box.watch?.store)
      this.#watchHome(box, store)
  }

  /** Call it when letters to an actor have been deleted without a delivery. */
  forget({ id, partition }: Cell, keys: readonly string[]): void {
    const box = this.#boxes.get(partition.index)
    if (box === undefined) return
    box.forget(id, keys)
    this.#ring(box)
  }

  /** Call it every second. */
  tick(): void {
    const isPolled = ++this.#ticks % pollTicks === 0 && this.#route.tray === 'outbox'
    for (const box of this.#boxes.values()) {
      if (box.recent.size > 0) box.recent.clear()
      if (isPolled && box.partition.seat !== undefined) box.isDirty = true
      this.#resume(box)
    }
  }

  /** Starts no more deliveries. */
  stop(): void {
    this.#isStopped = true
    for (const { alarm } of this.#boxes.values()) alarm?.timer.cancel()
  }

  #watchMain(box: Box): void {
    const address = `${this.#watchedRoot}${box.partition.index}/`
    const addressee: Addressee = {
      heard: (event, revision) => {
        this.#reads.saw(revision)
        if (this.#route.tray === 'outbox') {
          if (event.type === 'delete') this.#ring(box)
        } else if (event.type === 'put') this.#arrive(box, event.kv)
      },
      missed: (revision) => {
        this.#reads.saw(revision)
        this.#ring(box)
      },
    }
    box.watch = { stop: () => this.#watch?.remove(address, addressee) }
    this.#watch?.add(address, addressee)
  }

  #watchHome(box: Box, store: Store): void {
    const { world, kind } = this.#parts
    const watch = new LinkedSignal([this.#signal])
    box.watch?.stop()
    box.watch = { store, stop: () => watch.abort() }
    void keepWatching({
      store,
      world,
      range: prefixRange(`${this.#root}${box.partition.index}/`),
      signal: watch.signal,
      failure: watchFailure,
      subject: { actors: kind.name },
      onBatch: (batch) => {
        if (batch.kind !== 'events' || batch.events.some(({ type }) => type === 'put')) this.#ring(box)
      },
    })
  }

  /** Revisions of different homes or shards cannot be compared, so their letters are always read. */
  #arrive(box: Box, kv: KeyValue): void {
    const isOrdered = box.partition.seat === undefined && this.#parts.store.capabilities.sharded !== true
    if (!isOrdered || kv.version > 1 || this.#route.tray === 'due')
      return this.#ring(box, this.#untilDueMs(kv))
    box.arrive(kv)
    this.#resume(box)
  }

  /** False if the box must be read. */
  #deliverArrivals(box: Box): boolean {
    if (box.pass !== undefined) return false
    const kvs = box.takeArrivals()
    if (kvs === undefined || box.partition.seat !== undefined) return false
    const skipped = new Set<string>()
    box.forgetDone()
    for (const kv of kvs) if (!box.taken.has(kv.key)) this.#take(box, skipped, kv)
    return true
  }

  #untilDueMs({ key }: Pick<KeyValue, 'key'>): number {
    if (this.#route.tray !== 'due') return 0
    return Math.min(horizonMs, Number.parseInt(orderOf(key), 36) - this.#parts.world.clock.wallMs())
  }

  /** Asks for a pass after the delay. Each pass asks for the next one that it knows of. */
  #ring(box: Box, delayMs = 0): void {
    if (!(delayMs > 0)) {
      box.isDirty = true
      return this.#resume(box)
    }
    const { clock, timers } = this.#parts.world
    const atMs = clock.monotonicMs() + delayMs
    if (this.#isStopped || !box.partition.isOpen || atMs >= (box.alarm?.atMs ?? Infinity)) return
    box.alarm?.timer.cancel()
    const ring = (): void => {
      box.alarm = undefined
      this.#ring(box)
    }
    box.alarm = { atMs, timer: detached(() => timers.after(Math.ceil(delayMs), ring)) }
  }

  #resume(box: Box): void {
    if (!this.#wantsRead(box) || box.isReading) return
    this.#due.add(box)
    if (!this.#isReading) detached(() => void this.#readDue())
  }

  #wantsRead({ isDirty, hasArrivals, pass, partition, recent }: Box): boolean {
    const hasRoom = recent.size < maxRecent && this.#inFlight < maxInFlight
    return (isDirty || hasArrivals || pass !== undefined) && partition.isOpen && hasRoom && !this.#isStopped
  }

  async #readDue(): Promise<void> {
    const { store, world } = this.#parts
    this.#isReading = true
    // The commit or watch that rang has more letters to report, and must not run their methods.
    await Promise.resolve()
    while (this.#due.size > 0 && !this.#signal.aborted) {
      const boxes = [...this.#due].slice(0, limitsOf(store.capabilities).txnOperationsMax)
      for (const box of boxes) this.#due.delete(box)
      const wanted = boxes.filter((box) => this.#wantsRead(box) && !this.#deliverArrivals(box))
      for (const box of wanted) if (box.partition.seat !== undefined) void this.#readAlone(box)
      await this.#tryToRead(wanted.filter(({ isReading }) => !isReading))
      await pause(world, untilBeatMs(world.clock, this.#readGapMs), this.#signal)
      for (const box of boxes) this.#resume(box)
    }
    this.#isReading = false
  }

  /** No box waits for the home of another. Reads from one home still share a round trip. */
  async #readAlone(box: Box): Promise<void> {
    box.isReading = true
    await this.#tryToRead([box])
    box.isReading = false
    this.#resume(box)
  }

  async #tryToRead(boxes: readonly Box[]): Promise<void> {
    const { world, kind } = this.#parts
    try {
      await this.#read(boxes)
    } catch (error) {
      await loopFailed(world, this.#signal, 'could not read messages to actors', error, { actors: kind.name })
      await pause(world, retryMs, this.#signal)
    }
  }

  async #read(boxes: readonly Box[]): Promise<void> {
    const partition = boxes[0]?.partition
    if (partition === undefined) return
    const { replies, revision } = await this.#reads.read(
      partition,
      boxes.map((box) => this.#nextPage(box)),
    )
    if (partition.seat === undefined) this.#reads.saw(revision)
    for (const [index, box] of boxes.entries()) {
      // The pass may have begun in another home, whose revisions mean nothing here.
      if (box.pass?.epoch !== box.partition.seat?.epoch) [box.pass, box.isDirty] = [undefined, true]
      const [reply, pass] = [replies[index], box.pass]
      if (reply?.op !== 'range' || pass === undefined || !box.partition.isOpen || this.#isStopped) continue
      if (pass.revision === undefined) box.completeAt = revision
      const hasMore = this.#takePage(box, pass, reply.kvs) && reply.more
      pass.revision ??= revision
      if (!hasMore) box.pass = undefined
    }
  }

  #nextPage(box: Box): Operation {
    const { kind, world } = this.#parts
    const { tray } = this.#route
    const { key, end } = prefixRange(kind.keys.of(tray, box.partition.index))
    box.forgetDone()
    if (box.pass === undefined) {
      const nowMs = world.clock.monotonicMs()
      const skipped = new Set(tray === 'outbox' ? [] : box.partition.elsewhere.keys())
      box.isDirty = false
      box.pass = {
        next: key,
        revision: undefined,
        epoch: box.partition.seat?.epoch,
        limit: Math.min(pageSize.max, box.taken.size + pageSize.min),
        skipped,
      }
      this.#ring(box, Math.min(box.releaseHolds(nowMs) - nowMs, tray === 'due' ? horizonMs : Infinity))
    }
    const { next, limit } = box.pass
    const last = tray === 'due' ? key + sortable(Math.ceil(world.clock.wallMs() + horizonMs)) : end
    return { op: 'range', key: next, end: last > next ? last : `${next}\0`, limit }
  }

  /** False if the rest of the box is not due yet. */
  #takePage(box: Box, pass: Pass, kvs: readonly KeyValue[]): boolean {
    const takenBefore = box.taken.size
    for (const kv of kvs) {
      if (this.#inFlight >= maxInFlight) box.isDirty = true
      const waitMs = this.#untilDueMs(kv)
      if (waitMs > 0) this.#ring(box, waitMs)
      if (waitMs > 0 || this.#inFlight >= maxInFlight) return false
      pass.next = `${kv.key}\0`
      if (kv.modRevision > (pass.revision ?? Infinity)) box.isDirty = true
      else if (!box.taken.has(kv.key)) this.#take(box, pass.skipped, kv)
    }
    pass.limit = box.taken.size > takenBefore || kvs.length === 0 ? pageSize.min : pageSize.max
    return true
  }

  #take(box: Box, skipped: Pass['skipped'], kv: KeyValue): void {
    const { world, kind } = this.#parts
    const letter = this.#route.letterOf(kv)
    if (letter === undefined) {
      box.taken.add(kv.key)
      return world.logger.log('warn', 'a stored message to an actor is corrupt; delete its key', {
        actors: kind.name,
        key: kv.key,
      })
    }
    if (!box.take(letter, skipped)) {
      box.completeAt = undefined
      return
    }
    this.#inFlight++
    letter.deliver({
      partition: box.partition,
      isWithdrawn: () => this.#isStopped || !box.partition.isOpen || box.isHeld(letter),
      done: () => {
        box.attempts.delete(kv.key)
        this.#end(box, letter)
      },
      later: () => this.#postpone(box, letter, retryMs),
      failed: (error) => this.#onFailure(box, letter, error),
    })
  }

  #end(box: Box, letter: Letter): void {
    this.#inFlight--
    if (box.end(letter)) box.isDirty = true
    this.#resume(box)
  }

  #postpone(box: Box, letter: Letter, delayMs: number): void {
    box.hold(letter, this.#parts.world.clock.monotonicMs() + delayMs)
    this.#end(box, letter)
    this.#ring(box, delayMs)
  }

  #onFailure(box: Box, letter: Letter, error: unknown): void {
    const { world, kind } = this.#parts
    if (box.isHeld(letter) || !box.partition.isOpen) return this.#postpone(box, letter, retryMs)
    const { attempts, delayMs, isCounted } = kind.retry.after(box.attempts.get(letter.kv.key) ?? 0, error)
    box.attempts.set(letter.kv.key, attempts)
    const what = this.#route.tray === 'outbox' ? "an actor's effect" : 'a message to an actor'
    const message = `could not deliver ${what}; ${delayMs === undefined ? 'moving it to the dead letters' : 'retrying'}`
    const target = { [this.#route.tray === 'outbox' ? 'target' : 'method']: shownMethod(letter.target) }
    if (isCounted)
      logUserError(world, 'warn', message, error, {
        actors: kind.name,
        id: letter.actor,
        ...target,
        attempts,
      })
    if (delayMs !== undefined) return this.#postpone(box, letter, delayMs)
    box.hold(letter, Infinity)
    detached(() => void this.#bury(box, letter, attempts, error))
  }

  async #bury(box: Box, letter: Letter, attempts: number, error: unknown): Promise<void> {
    const { world, kind } = this.#parts
    const { index } = box.partition
    const { kv, actor, type, target, input } = letter
    const failure = { actor, type, target, input, attempts, error, tray: this.#route.tray }
    try {
      const entries = deadLetterEntries(this.#parts, index, orderOf(kv.key), kv.value, failure)
      await this.#reads.write(box.partition, {
        compare: [isWaiting(box.partition, kv)],
        then: [deleteKey(kv.key), ...entries.map(([key, value]) => ({ op: 'put', key, value }) as const)],
      })
      box.attempts.delete(kv.key)
      this.#postpone(box, letter, 0)
    } catch (cause) {
      reportFailure(world, "could not store an actor's dead letter", cause, { actors: kind.name })
      this.#postpone(box, letter, horizonMs)
    }
  }
}

/** The letter is still in its tray. A move to another home changes its revision. */
export function isWaiting({ seat }: Partition, { key, modRevision }: KeyValue): Compare {
  return seat === undefined ? writtenAt(key, modRevision) : isPresent(key)
}
