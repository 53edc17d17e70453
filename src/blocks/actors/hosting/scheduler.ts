import { AdmissionQueue, type Ticket, type Waiter } from '../../../core/admission/admission-queue.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import { actorLimits, type ActorParts, type Request } from '../actor-parts.ts'
import type { Cell } from './cell.ts'

interface Slot extends Waiter {
  request: Request
  ticket?: Ticket | undefined
}

/** The waiting calls of one caller to one actor, oldest first. */
class Flow extends Map<Request, Slot> {
  /** Kept, because a new iterator would scan all deleted entries first. */
  readonly oldest = this.values()
}

interface Work {
  /** Too many changes wait for the store. Call `resume` when some are stored. */
  isBehind(): boolean
  start(cell: Cell, request: Request): void
}

/** Reading the clock costs much of a short call. While a run of calls takes less than `ms`, the next run may be longer. */
const unchecked = { ms: 0.2, max: 63 }

/** Decides when the calls to a host's awake actors start. They wait here when the CPU or the store is the bottleneck. */
export class Scheduler {
  readonly queue: AdmissionQueue
  /** The queue's only permit is withheld until the store has caught up. */
  isPaused = false
  readonly #clock: Clock
  readonly #work: Work
  readonly #flows = new Map<Cell, Map<unknown, Flow>>()
  #checkedMs = 0
  #runLength = 0
  #runLeft = 0

  constructor({ world, kind }: ActorParts, work: Work) {
    const place = `actors ${kind.name}`
    this.queue = new AdmissionQueue(world, { place, concurrency: 1, isOrdered: true, sliceMs: 10 })
    this.#clock = world.clock
    this.#work = work
  }

  has(cell: Cell): boolean {
    return this.#flows.has(cell)
  }

  /** True: start the call now. False: call `wait`. */
  tryEnter(): boolean {
    if (this.#runLeft > 0) {
      this.#runLeft--
      this.queue.place.admitted++
      return true
    }
    if (!this.queue.tryEnter()) return false
    this.#entered()
    const nowMs = this.#clock.monotonicMs()
    const isFast = nowMs - this.#checkedMs < unchecked.ms && !this.isPaused
    this.#runLeft = this.#runLength = isFast ? Math.min(unchecked.max, 2 * this.#runLength + 1) : 0
    this.#checkedMs = nowMs
    return true
  }

  wait(cell: Cell, request: Request, isFinishing: boolean): void {
    const flows = this.#flows.get(cell) ?? new Map<unknown, Flow>()
    const flow = flows.get(request.caller) ?? new Flow()
    this.#flows.set(cell, flows.set(request.caller, flow))
    // A hot actor counts as a caller of its own, so it cannot crowd out the other calls of the same process.
    const isHot = flow.size > Math.max(2, this.queue.waiting / 8)
    const slot: Slot = {
      request,
      caller: isHot ? flow : request.caller,
      isFinishing,
      get deadlineMs() {
        return this.request.deadlineMs
      },
      start: () => {
        this.#entered()
        this.#startOldest(cell, flow, slot)
      },
      refuse: (error) => {
        this.#remove(cell, flow, slot.request)
        if (error.code === 'timeout') slot.request.again(false)
        else slot.request.refuse(error)
      },
    }
    flow.set(request, slot)
    request.waitIn?.(this)
    // A loop of local calls never lets the queue drain. Doing the work slows it down.
    if (request.isAwaitedHere === true && !this.isPaused && this.queue.waiting >= actorLimits.callsMax / 2)
      this.#startOldest(cell, flow, slot)
    else slot.ticket = this.queue.wait(slot)
  }

  resume(): void {
    if (!this.isPaused || this.#work.isBehind()) return
    this.isPaused = false
    this.queue.leave()
  }

  /** Takes the calls of an actor out of the queue. */
  withdraw(cell: Cell): Request[] {
    return [...(this.#flows.get(cell)?.values() ?? [])].flatMap((flow) =>
      [...flow].map(([request, { ticket }]) => {
        this.queue.cancel(ticket)
        this.#remove(cell, flow, request)
        return request
      }),
    )
  }

  #entered(): void {
    this.isPaused = this.#work.isBehind()
    if (!this.isPaused) this.queue.leave()
  }

  /** The slots of a flow can come up in any order. Its calls keep theirs, by swapping slots. */
  #startOldest(cell: Cell, flow: Flow, slot: Slot): void {
    const oldest = flow.oldest.next().value as Slot
    const { request } = oldest
    oldest.request = slot.request
    flow.set(slot.request, oldest)
    this.#remove(cell, flow, request)
    if (request.deadlineMs <= this.#clock.monotonicMs()) request.again(false)
    else this.#work.start(cell, request)
  }

  #remove(cell: Cell, flow: Flow, request: Request): void {
    request.waitIn?.(undefined)
    flow.delete(request)
    if (flow.size > 0) return
    const flows = this.#flows.get(cell)
    flows?.delete(request.caller)
    if (flows?.size === 0) this.#flows.delete(cell)
  }
}
