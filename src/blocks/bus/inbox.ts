import { Backlog } from '../../core/admission/backlog.ts'
import type { Place } from '../../core/admission/places.ts'
import { TimeSlices } from '../../core/admission/time-slices.ts'
import { detached } from '../../core/base/async-context.ts'
import { Heap } from '../../core/base/heap.ts'
import type { AlthingError } from '../../core/contracts/errors.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import type { World } from '../../core/contracts/world.ts'
import { withinScope } from '../../core/block/call-scope.ts'
import { type BusMessage, scopeOf, worthMs } from './bus-message.ts'

export interface InboxOptions {
  readonly world: World
  /** The subscription's pattern, for the log. */
  readonly pattern: string
  /** How many handlers may run at once. */
  readonly concurrency: number
  /** How many messages may wait for a handler. */
  readonly maxMessages: number
  /** The admission metrics of a replier, whose requests are shed under overload. Absent for a subscriber. */
  readonly place: Place | undefined
  /** Once it calls `handled`, the next message may start. A drain still waits for its result. */
  readonly handle: (message: BusMessage, handled: () => void) => unknown
}

interface Waiting {
  readonly message: BusMessage
  readonly order: number
  readonly atMs: number
  readonly onDropped: ((error: AlthingError) => void) | undefined
}

const maxBytes = 64 * 1024 * 1024
const logEveryMs = 10_000
/** A replier yields to the event loop this often, so that it sees new requests arrive. */
const replierSliceMs = 10

// The messages that wait for one bus subscription's handler, highest priority first. Messages that do not fit are
// dropped and counted, so that a slow handler affects nobody else.
export class Inbox {
  readonly #options: InboxOptions
  readonly #waiting = new Heap<Waiting>(isBefore)
  /** Messages beyond `maxMessages`. A burst comes in one loop turn, so the handler gets that turn to make room. */
  readonly #surplus = new Heap<Waiting>((a, b) => a.order < b.order)
  /** Detects overload. Only a replier has one. */
  readonly #overload: Backlog | undefined
  readonly #slices: TimeSlices
  #isDropScheduled = false
  #order = 0
  #bytes = 0
  #active = 0
  /** How many active messages only wait for their reply to be written. */
  #replying = 0
  /** The messages being handled, by slot. A set would slow down quick handlers. */
  readonly #slots: (BusMessage | undefined)[] = []
  readonly #freeSlots: number[] = []
  readonly #idle = Promise.withResolvers<void>()
  #isClosed = false
  #loggedMs = -Infinity
  dropped = 0
  failed = 0

  constructor(options: InboxOptions) {
    this.#options = options
    this.#overload = options.place && new Backlog(options.place)
    this.#slices = new TimeSlices(options.world, options.place === undefined ? Infinity : replierSliceMs, {
      canStart: () => this.#canStart,
      startNext: (nowMs) => this.#startNext(nowMs),
    })
  }

  offer(message: BusMessage, onDropped?: Waiting['onDropped']): void {
    const { world, place } = this.#options
    const atMs = world.clock.monotonicMs()
    const waiting = { message, order: ++this.#order, atMs, onDropped }
    if (this.#isClosed) return this.#overload && onDropped?.(this.#overload.error)
    const ahead = this.#waiting.size + this.#surplus.size
    this.#countWaiting(waiting, 1)
    if (this.#bytes > maxBytes) {
      place?.countShed(atMs)
      this.#drop(waiting)
    } else this.#add(waiting)
    // A dropped message counts as an arrival too, or a full inbox would never seem to grow.
    const expiresMs = atMs + worthMs(message.header)
    if (this.#overload?.arrived(atMs, ahead, expiresMs, message.header.from) === true) {
      // The replier is overloaded. `shed` picks the requests to refuse, and the others go back.
      const all = [...popAll(this.#waiting), ...popAll(this.#surplus)]
      const shed = this.#overload.shed(atMs, all, (each) => each.message.header.from)
      for (const each of all) if (!shed.has(each)) this.#add(each)
      for (const each of shed) this.#drop(each)
    }
    this.#startWaiting()
  }

  /** Accepts no more messages, and resolves when all accepted ones are handled. */
  async drain(): Promise<void> {
    this.#isClosed = true
    if (this.#active + this.#waiting.size > 0) await this.#idle.promise
  }

  /** The subjects of the messages being handled, and the number of those that wait. */
  get unfinished(): string[] {
    const subjects = this.#slots.flatMap((message) => message?.header.subject ?? [])
    return this.#waiting.size === 0 ? subjects : [...subjects, `${this.#waiting.size} buffered`]
  }

  get hasBacklog(): boolean {
    return this.#waiting.size > 0
  }

  /** Removes the messages that have not started, and returns them. */
  takeBacklog(): BusMessage[] {
    const backlog = [...popAll(this.#waiting), ...popAll(this.#surplus)]
    for (const each of backlog) this.#countWaiting(each, -1)
    this.#resolveIfIdle()
    return backlog.map(({ message }) => message)
  }

  /** Drops the backlog, and resolves when the running handlers have ended. */
  finish(): Promise<void> {
    this.takeBacklog()
    return this.drain()
  }

  /** Drops the backlog, without waiting for the running handlers. */
  close(): void {
    this.#isClosed = true
    this.takeBacklog()
    this.#idle.resolve()
  }

  get #canStart(): boolean {
    return this.#waiting.size > 0 && this.#active - this.#replying < this.#options.concurrency
  }

  #add(waiting: Waiting): void {
    if (this.#waiting.size < this.#options.maxMessages) return this.#waiting.push(waiting)
    this.#surplus.push(waiting)
    if (!this.#isDropScheduled) this.#options.world.timers.immediate(() => this.#dropSurplus())
    this.#isDropScheduled = true
  }

  #countWaiting({ message }: Waiting, change: 1 | -1): void {
    this.#bytes += change * message.body.length
    if (this.#options.place !== undefined) this.#options.place.waiting += change
  }

  #startWaiting(): void {
    while (this.#canStart && this.#slices.hasTime()) this.#startNext(this.#options.world.clock.monotonicMs())
    this.#slices.wake()
    this.#resolveIfIdle()
  }

  /** Starts the first waiting message, unless its TTL or its sender's timeout has passed. */
  #startNext(nowMs: number): void {
    const { place } = this.#options
    const next = this.#waiting.pop() as Waiting
    const admitted = this.#surplus.pop()
    if (admitted !== undefined) this.#waiting.push(admitted)
    this.#countWaiting(next, -1)
    const { header } = next.message
    const isLate = nowMs - next.atMs > worthMs(header)
    if (place !== undefined) place[isLate ? 'expired' : 'admitted']++
    if (isLate) return this.#resolveIfIdle()
    if (place !== undefined) place.waitedMs += nowMs - next.atMs
    this.#overload?.started(nowMs)
    this.#active++
    void detached(() => withinScope(scopeOf(header, next.atMs), () => this.#handle(next.message)))
  }

  #resolveIfIdle(): void {
    if (this.#isClosed && this.#active + this.#waiting.size === 0) this.#idle.resolve()
  }

  async #handle(message: BusMessage): Promise<void> {
    const { world, pattern, handle } = this.#options
    const slot = this.#freeSlots.pop() ?? this.#slots.length
    this.#slots[slot] = message
    let isReplying = false
    try {
      await handle(message, () => {
        if (!isReplying) this.#replying++
        isReplying = true
        this.#startWaiting()
      })
    } catch (error) {
      this.failed++
      const { subject, id } = message.header
      const text = "a bus subscriber's handler threw; the message is not redelivered"
      logUserError(world, 'final', text, error, { pattern, subject, id })
    }
    this.#slots[slot] = undefined
    this.#freeSlots.push(slot)
    this.#active--
    if (isReplying) this.#replying--
    this.#startWaiting()
  }

  #dropSurplus(): void {
    const { world, place } = this.#options
    // The handler has only yielded to the event loop, and has not had its whole turn.
    if (this.#canStart) return world.timers.immediate(() => this.#dropSurplus())
    this.#isDropScheduled = false
    for (const each of popAll(this.#surplus)) {
      place?.countShed(world.clock.monotonicMs())
      this.#drop(each)
    }
  }

  #drop(waiting: Waiting): void {
    this.#countWaiting(waiting, -1)
    if (this.#overload !== undefined) waiting.onDropped?.(this.#overload.error)
    this.dropped++
    const { world, pattern } = this.#options
    const nowMs = world.clock.monotonicMs()
    if (nowMs - this.#loggedMs < logEveryMs) return
    this.#loggedMs = nowMs
    const text = 'a bus subscriber is too slow, so messages are dropped; raise its concurrency or maxMessages'
    world.logger.log('warn', text, { pattern, dropped: this.dropped })
  }
}

function* popAll(heap: Heap<Waiting>): Generator<Waiting> {
  for (let each = heap.pop(); each !== undefined; each = heap.pop()) yield each
}

function isBefore(a: Waiting, b: Waiting): boolean {
  const { priority: first = 0 } = a.message.header
  const { priority: second = 0 } = b.message.header
  return first === second ? a.order < b.order : first > second
}
