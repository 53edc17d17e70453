// Takes a request to its actor's next attempt: through admission control, the actor's mailbox, and the check for a
// receipt, which shows that the call has run before. A request with a `mailKey` is a stored tell or timer.
import { textFromBytes } from '../../../core/base/bytes.ts'
import { detached } from '../../../core/base/async-context.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { actorLimits, builtIn, type Request } from '../actor-parts.ts'
import { answerProbe } from '../calling/call-cycles.ts'
import type { Silo } from '../hosting/silo.ts'
import type { Partition } from '../placement/partition.ts'
import { isLongCall, keptKeyOf, KeptResults } from '../receipts/kept-keys.ts'
import { isReference, joinedResult } from '../receipts/large-results.ts'
import { outcomeName, recordedAnswer } from '../receipts/outcomes.ts'
import { receiptName } from '../receipts/receipts.ts'
import { isOfTell } from '../receipts/tell-results.ts'
import { servesReaders } from './activation-phases.ts'
import type { Activation } from './activation.ts'
import { cancel, stopForDestroy } from './cancellation.ts'
import { Mailboxes } from './mailboxes.ts'
import { Scheduler } from './scheduler.ts'

/** The first character of every built-in method's name. Built-ins and resends may bypass the mailbox. */
const builtInMark = builtIn.cancel.charCodeAt(0)
const recallPollMs = 20

export class Dispatcher {
  readonly scheduler: Scheduler
  readonly mailboxes: Mailboxes
  readonly #silo: Silo
  readonly #keptResults: KeptResults

  constructor(silo: Silo) {
    this.#silo = silo
    this.#keptResults = new KeptResults(silo)
    this.scheduler = new Scheduler(silo.parts, {
      isBehind: () => silo.writer.isBehind || silo.attempts.pacer.isAhead,
      start: (actor, request) => this.#start(actor, request),
    })
    this.mailboxes = new Mailboxes(silo.world.clock, this.scheduler.queue.place)
  }

  deliver(request: Request, partition: Partition): void {
    const { catalog } = this.#silo
    const actor = catalog.get(request.id)
    const isOrdinary = !request.isRepeat && request.method.charCodeAt(0) !== builtInMark
    if (!isOrdinary && this.#bypassesMailbox(actor, partition, request)) return
    if (partition.store.isStalled) return request.again(false)
    const overload = this.#overload(actor)
    if (overload !== undefined) return this.#shed(request, overload)
    if (actor === undefined) return catalog.create(request, partition)
    catalog.touch(actor)
    if (actor.phase === 'activating') this.mailboxes.add(actor, request)
    else this.#schedule(actor, request)
  }

  /** For a partition that has moved away. An actor that stayed to finish a method can still be read and cancelled. */
  deliverLate(request: Request): void {
    const { catalog, attempts, lease } = this.#silo
    const actor = catalog.get(request.id)
    if (actor?.isStraggler !== true || actor.attempt === undefined) return request.again(false)
    if (this.#bypassesMailbox(actor, actor.partition, request)) return
    if (this.#isReader(actor, request) && lease.isValid) attempts.start(actor, request, true)
    else request.again(false)
  }

  /** Schedules the requests that arrived while the actor was loading. */
  openMailbox(actor: Activation): void {
    for (const request of this.mailboxes.takeAll(actor)) {
      if (request.deadlineMs <= this.#silo.nowMs || actor.phase === 'gone') request.again(false)
      else this.#schedule(actor, request)
    }
  }

  runQueued(actor: Activation): void {
    while (actor.phase === 'idle' && actor.mailbox !== undefined) {
      const request = this.mailboxes.next(actor)
      if (request !== undefined) this.#run(actor, request)
    }
  }

  /** Handles resends, cancels and probes, which skip the running method. Returns true if the request is done. */
  #bypassesMailbox(actor: Activation | undefined, partition: Partition, request: Request): boolean {
    const { id, method, input, isRepeat } = request
    if (isRepeat || method === builtIn.cancel) {
      const outcome = partition.receipts.get(outcomeName(request))
      if (outcome !== undefined) this.#silo.writer.answer(actor, recordedAnswer(request, outcome))
      if (outcome !== undefined || this.#silo.attempts.rejoin(actor, request)) return true
    }
    if (method === builtIn.cancel) cancel(this.#silo, actor, request)
    // A probe whose input is a sender's name asks whether a tell of that sender is failing.
    if (method === builtIn.probe && typeof input === 'string')
      request.succeed(this.#silo.deliveries.tells.retryOf(partition, id, input), undefined)
    else if (method === builtIn.probe) answerProbe(this.#silo, actor, request)
    if (method === builtIn.destroy && actor !== undefined) stopForDestroy(this.#silo, actor, request)
    return method === builtIn.cancel || method === builtIn.probe
  }

  #isReader(actor: Activation, { method, mailKey }: Request): boolean {
    const { readOnly } = this.#silo.kind
    return readOnly.size > 0 && readOnly.has(method) && mailKey === undefined && servesReaders(actor.phase)
  }

  #overload(actor: Activation | undefined): string | undefined {
    const { callsMax, maxMailbox, maxUnstoredBytes } = actorLimits
    const { writer } = this.#silo
    if (this.mailboxes.count + this.scheduler.queue.waiting + writer.waitingCount >= callsMax)
      return `${callsMax} calls are already waiting at the actor's host; retry later`
    if (writer.unstoredBytes >= maxUnstoredBytes)
      return `${maxUnstoredBytes} bytes of actors' changes are waiting to be stored; retry later`
    if ((actor?.mailbox?.length ?? 0) >= maxMailbox)
      return `${maxMailbox} calls are already waiting for the actor '${actor?.id}'; retry later`
    return undefined
  }

  #shed(request: Request, message: string): void {
    const { place } = this.scheduler.queue
    place.countShed(this.#silo.nowMs)
    request.refuse(refusal('overloaded', message, { place: place.name, retryAfterMs: 1_000 }))
  }

  /** Starts a request, or queues it while the host is saturated. A tell always starts: its backlog is in the store. */
  #schedule(actor: Activation, request: Request): void {
    if (request.mailKey !== undefined || this.scheduler.tryEnter(request)) this.#start(actor, request)
    else this.scheduler.wait(actor, request, this.#silo.attempts.depth > 0)
  }

  #start(actor: Activation, request: Request): void {
    const isBusy = actor.phase !== 'idle' || actor.mailbox !== undefined
    if (isBusy && !this.#isReader(actor, request)) return this.mailboxes.add(actor, request)
    this.#run(actor, request)
    if (actor.mailbox !== undefined) this.runQueued(actor)
  }

  /** `isLookedUp` means that the store was already searched for the result of the request's key. */
  #run(actor: Activation, request: Request, isLookedUp = false): void {
    const { attempts, lease, shutdown } = this.#silo
    // While the lease holds, no other host can have changed the actor. So a read need not ask the store.
    if (!actor.partition.isOpen || !lease.isValid) return request.again(false)
    if (shutdown?.admits(request) === false) return request.again(false)
    if (this.#isReader(actor, request)) attempts.start(actor, request, true)
    else if (request.isRepeat || request.key !== undefined) this.#runOnce(actor, request, isLookedUp)
    else attempts.start(actor, request, false)
  }

  /** Runs a resend or a keyed call, unless a receipt or a stored result shows that it has already run. */
  #runOnce(actor: Activation, request: Request, isLookedUp: boolean): void {
    const { partition } = actor
    // A tell must wait until the former owners' receipts are read. Calls wait for that before they get here.
    if (request.mailKey !== undefined && partition.phase === 'recovering')
      return this.#lookUp(actor, request, () => this.#silo.pause(recallPollMs), isLookedUp)
    const names = request.isRepeat ? [outcomeName(request), receiptName(request)] : [receiptName(request)]
    for (const name of names) {
      const recorded = partition.receipts.get(name)
      if (recorded !== undefined && isReference(recorded))
        return this.#lookUp(actor, request, () => this.#joinParts(partition, recorded), isLookedUp)
      if (recorded !== undefined) return this.#answerRepeat(actor, request, recorded)
      const unread = partition.receipts.unreadWith(name)
      if (unread !== undefined) return this.#lookUp(actor, request, () => unread.read(), isLookedUp)
    }
    const isNew = isLookedUp || (!request.isRepeat && isLongCall(request))
    const keptKey = isNew ? undefined : keptKeyOf(this.#silo.kind, request)
    if (keptKey === undefined) this.#silo.attempts.start(actor, request, false)
    else this.#lookUp(actor, request, () => this.#keptResult(partition, keptKey), true)
  }

  /** Answers a request that has already run. `text` is its recorded result. */
  #answerRepeat(actor: Activation, request: Request, recorded: string): void {
    const { writer, attempts, lease } = this.#silo
    if (request.asRepeat === undefined) writer.answer(actor, recordedAnswer(request, recorded))
    else if (!actor.partition.isOpen || !lease.isValid) request.again(false)
    else attempts.start(actor, isOfTell(recorded) ? request : request.asRepeat(), false)
  }

  async #keptResult(partition: Partition, key: string): Promise<string | undefined> {
    const bytes = await this.#keptResults.get(partition, key)
    const recorded = bytes && textFromBytes(bytes)
    return recorded !== undefined && isReference(recorded)
      ? await this.#joinParts(partition, recorded)
      : recorded
  }

  #joinParts(partition: Partition, reference: string): Promise<string> {
    return joinedResult(this.#silo.kind, reference, (key) => this.#keptResults.get(partition, key))
  }

  /** Runs `find` while the actor counts as busy, so that no call overtakes this one or stores the same key. */
  #lookUp(actor: Activation, request: Request, find: () => Promise<unknown>, isLookedUp: boolean): void {
    const { catalog, attempts } = this.#silo
    catalog.apply(actor, 'start')
    const attempt = attempts.add(actor, request)
    const end = (recordedResult: unknown, error?: unknown): void => {
      if (!attempts.remove(attempt)) return
      catalog.apply(actor, 'finish')
      if (request.deadlineMs <= this.#silo.nowMs) request.again(false)
      else if (error !== undefined) request.refuse(error)
      else if (typeof recordedResult === 'string') this.#answerRepeat(actor, request, recordedResult)
      else this.#run(actor, request, isLookedUp)
      this.runQueued(actor)
    }
    detached(find).then(end, (error: unknown) => end(undefined, error))
  }
}
