import { Backlog } from '../../../core/admission/backlog.ts'
import type { Place } from '../../../core/admission/places.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import type { Request } from '../actor-parts.ts'
import type { Activation } from './activation.ts'

/** A mailbox is watched for overload only once it has reached this length. */
const watchedLength = 4

/** The requests that wait for busy or loading actors, in order. An overloaded actor sheds only its own calls. */
export class Mailboxes {
  count = 0
  readonly #clock: Clock
  readonly #metrics: Place
  readonly #backlogs = new WeakMap<Activation, Backlog>()
  #countedMs = 0

  constructor(clock: Clock, place: Place) {
    this.#clock = clock
    this.#metrics = place
  }

  /** Appends a request. If a long mailbox cannot be served in time, this sheds some of its calls, but never a tell. */
  add(actor: Activation, request: Request): void {
    const nowMs = this.#changeCount(1)
    const mailbox = (actor.mailbox ??= [])
    const waiting = mailbox.push(request) - 1
    if (actor.attempt !== undefined) request.waits?.()
    if (waiting === watchedLength && !this.#backlogs.has(actor))
      this.#backlogs.set(actor, new Backlog(this.#metrics))
    const backlog = this.#backlogs.get(actor)
    if (backlog?.arrived(nowMs, waiting, request.deadlineMs, request.caller) !== true) return
    const calls = mailbox.filter(({ mailKey }) => mailKey === undefined)
    const shed = backlog.shed(nowMs, calls, ({ caller }) => caller)
    actor.mailbox = mailbox.filter((each) => !shed.has(each))
    this.#changeCount(-shed.size)
    for (const each of shed) each.refuse(backlog.error)
  }

  /** Removes the first request and returns it, unless its deadline has passed. */
  next(actor: Activation): Request | undefined {
    const nowMs = this.#changeCount(-1)
    const request = actor.mailbox?.shift() as Request
    if (actor.mailbox?.length === 0) actor.mailbox = undefined
    if (request.deadlineMs > nowMs) {
      this.#backlogs.get(actor)?.started(nowMs)
      return request
    }
    this.#metrics.expired++
    request.again(false)
    return undefined
  }

  take(actor: Activation, isWanted: (request: Request) => boolean): Request[] {
    const all = this.takeAll(actor)
    const rest = all.filter((each) => !isWanted(each))
    if (rest.length > 0) actor.mailbox = rest
    this.#changeCount(rest.length)
    return all.filter(isWanted)
  }

  takeAll(actor: Activation): Request[] {
    const { mailbox = [] } = actor
    actor.mailbox = undefined
    if (mailbox.length > 0) this.#changeCount(-mailbox.length)
    return mailbox
  }

  /** Changes `count`, and returns the time. It integrates the count over time, so requests need no timestamps. */
  #changeCount(change: number): number {
    const nowMs = this.#clock.monotonicMs()
    this.#metrics.waitedMs += this.count * (nowMs - this.#countedMs)
    this.#metrics.waiting += change
    this.count += change
    this.#countedMs = nowMs
    return nowMs
  }
}
