import { Backlog } from '../../../core/admission/backlog.ts'
import type { Place } from '../../../core/admission/places.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import type { Request } from '../actor-parts.ts'
import type { Activation } from './activation.ts'

/** Only a mailbox that has been this long is watched for overload. */
const watchedLength = 4

/** The requests that wait for busy or waking actors, in order. An actor that cannot keep up sheds only its own calls. */
export class Mailboxes {
  count = 0
  readonly #clock: Clock
  readonly #place: Place
  readonly #backlogs = new WeakMap<Activation, Backlog>()
  #countedMs = 0

  constructor(clock: Clock, place: Place) {
    this.#clock = clock
    this.#place = place
  }

  add(actor: Activation, request: Request): void {
    const nowMs = this.#count(1)
    const mailbox = (actor.mailbox ??= [])
    const waiting = mailbox.push(request) - 1
    if (actor.attempt !== undefined) request.waits?.()
    if (waiting === watchedLength && !this.#backlogs.has(actor))
      this.#backlogs.set(actor, new Backlog(this.#place))
    const backlog = this.#backlogs.get(actor)
    if (backlog?.arrived(nowMs, waiting, request.deadlineMs, request.caller) !== true) return
    const calls = mailbox.filter(({ mailKey }) => mailKey === undefined)
    const shed = backlog.shed(nowMs, calls, ({ caller }) => caller)
    actor.mailbox = mailbox.filter((each) => !shed.has(each))
    this.#count(-shed.size)
    for (const each of shed) each.refuse(backlog.error)
  }

  /** Takes the first request. Returns it unless its caller has gone. */
  next(actor: Activation): Request | undefined {
    const nowMs = this.#count(-1)
    const request = actor.mailbox?.shift() as Request
    if (actor.mailbox?.length === 0) actor.mailbox = undefined
    if (request.deadlineMs > nowMs) {
      this.#backlogs.get(actor)?.started(nowMs)
      return request
    }
    this.#place.expired++
    request.again(false)
    return undefined
  }

  take(actor: Activation, isWanted: (request: Request) => boolean): Request[] {
    const all = this.takeAll(actor)
    const rest = all.filter((each) => !isWanted(each))
    if (rest.length > 0) actor.mailbox = rest
    this.#count(rest.length)
    return all.filter(isWanted)
  }

  takeAll(actor: Activation): Request[] {
    const { mailbox = [] } = actor
    actor.mailbox = undefined
    if (mailbox.length > 0) this.#count(-mailbox.length)
    return mailbox
  }

  /** Returns the time. The total wait is the count integrated over time, so requests need no time stamps. */
  #count(change: number): number {
    const nowMs = this.#clock.monotonicMs()
    this.#place.waitedMs += this.count * (nowMs - this.#countedMs)
    this.#place.waiting += change
    this.count += change
    this.#countedMs = nowMs
    return nowMs
  }
}
