import { TransientMap } from '../../../core/base/transient.ts'
import { AdmissionQueue, type Ticket, type Waiter } from '../../../core/admission/admission-queue.ts'
import type { AlthingError } from '../../../core/contracts/errors.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import { actorLimits, type ActorParts, type Request } from '../actor-parts.ts'
import type { Activation } from './activation.ts'

interface SlotEvents {
  start(slot: Slot): void
  remove(slot: Slot): void
}

/** A place in the queue. */
class Slot implements Waiter {
  readonly actor: Activation
  readonly flow: Flow
  request: Request
  caller: unknown
  isFinishing = false
  ticket: Ticket | undefined
  readonly #events: SlotEvents

  constructor(events: SlotEvents, actor: Activation, flow: Flow, request: Request) {
    this.#events = events
    this.actor = actor
    this.flow = flow
    this.request = request
  }

  get deadlineMs(): number {
    return this.request.deadlineMs
  }

  start(): void {
    this.#events.start(this)
  }

  refuse(error: AlthingError): void {
    this.#events.remove(this)
    if (error.code === 'timeout') this.request.again(false)
    else this.request.refuse(error)
  }
}

/** The waiting calls of one caller to one actor, oldest first. */
class Flow extends Map<Request, Slot> {
  /** Kept, because a new iterator would scan all deleted entries first. */
  readonly oldest = this.values()
}

interface Work {
  /** Started calls have left enough to do for the store or the CPU. Call `resume` when that may have changed. */
  isBehind(): boolean
  start(actor: Activation, request: Request): void
}

/** Reading the clock costs much of a short call. While a run of calls takes less than `ms`, the next run may be longer. */
const unchecked = { ms: 0.2, max: 63 }
/** Local calls this short cost less to run than to queue. The time that they save bridges a garbage collection. */
const cheap = { ms: 0.01, maxCreditMs: 50 }

/** Decides when the calls to a host's awake actors start. They wait here when the CPU or the store is the bottleneck. */
export class Scheduler {
  readonly queue: AdmissionQueue
  /** The queue's only permit is withheld while the work is behind. */
  isPaused = false
  readonly #clock: Clock
  readonly #work: Work
  readonly #flows = new TransientMap<Activation, Map<unknown, Flow>>()
  readonly #events: SlotEvents = {
    start: (slot) => {
      this.#entered()
      this.#startOldest(slot)
    },
    remove: ({ actor, flow, request }) => this.#remove(actor, flow, request),
  }
  #checkedMs = 0
  #creditMs = 0
  #runLength = 0
  #runLeft = 0

  constructor({ world, kind }: ActorParts, work: Work) {
    const place = `actors ${kind.name}`
    this.queue = new AdmissionQueue(world, { place, concurrency: 1, isOrdered: true, sliceMs: 10 })
    this.#clock = world.clock
    this.#work = work
  }

  has(actor: Activation): boolean {
    return this.#flows.has(actor)
  }

  /** True: start the call now. False: call `wait`. */
  tryEnter(request: Request): boolean {
    if (this.#runLeft > 0) {
      this.#runLeft--
      this.queue.place.admitted++
      return true
    }
    if (this.isPaused || this.queue.waiting > 0) return false
    const nowMs = this.#clock.monotonicMs()
    const runMs = nowMs - this.#checkedMs
    this.#creditMs = Math.max(
      0,
      Math.min(cheap.maxCreditMs, this.#creditMs + this.#runLength * cheap.ms - runMs),
    )
    if (this.#creditMs > 0 && request.isAwaitedHere === true && !this.#work.isBehind())
      this.queue.place.admitted++
    else if (this.queue.tryEnter()) this.#entered()
    else return false
    const isFast = runMs < unchecked.ms && !this.isPaused
    this.#runLeft = this.#runLength = isFast ? Math.min(unchecked.max, 2 * this.#runLength + 1) : 0
    this.#checkedMs = nowMs
    return true
  }

  wait(actor: Activation, request: Request, isFinishing: boolean): void {
    const flows = this.#flows.get(actor) ?? new Map<unknown, Flow>()
    const flow = flows.get(request.caller) ?? new Flow()
    this.#flows.set(actor, flows.set(request.caller, flow))
    // A hot actor counts as a caller of its own, so it cannot crowd out the other calls of the same process.
    const isHot = flow.size > Math.max(2, this.queue.waiting / 8)
    const slot = new Slot(this.#events, actor, flow, request)
    slot.caller = isHot ? flow : request.caller
    slot.isFinishing = isFinishing
    flow.set(request, slot)
    request.waitIn?.(this)
    // A loop of local calls never lets the queue drain. Doing the work slows it down.
    if (request.isAwaitedHere === true && !this.isPaused && this.queue.waiting >= actorLimits.callsMax / 2)
      this.#startOldest(slot)
    else slot.ticket = this.queue.wait(slot)
  }

  resume(): void {
    if (!this.isPaused || this.#work.isBehind()) return
    this.isPaused = false
    this.queue.leave()
  }

  /** Takes the calls of an actor out of the queue. */
  withdraw(actor: Activation): Request[] {
    const flows = this.#flows.get(actor)
    if (flows === undefined) return []
    return [...flows.values()].flatMap((flow) =>
      [...flow].map(([request, { ticket }]) => {
        this.queue.cancel(ticket)
        this.#remove(actor, flow, request)
        return request
      }),
    )
  }

  #entered(): void {
    this.isPaused = this.#work.isBehind()
    if (!this.isPaused) this.queue.leave()
  }

  /** The slots of a flow can come up in any order. Its calls keep theirs, by swapping slots. */
  #startOldest(slot: Slot): void {
    const { actor, flow } = slot
    const oldest = flow.oldest.next().value as Slot
    const { request } = oldest
    oldest.request = slot.request
    flow.set(slot.request, oldest)
    this.#remove(actor, flow, request)
    if (request.deadlineMs <= this.#clock.monotonicMs()) request.again(false)
    else this.#work.start(actor, request)
  }

  #remove(actor: Activation, flow: Flow, request: Request): void {
    request.waitIn?.(undefined)
    flow.delete(request)
    if (flow.size > 0) return
    const flows = this.#flows.get(actor)
    flows?.delete(request.caller)
    if (flows?.size === 0) this.#flows.delete(actor)
  }
}
