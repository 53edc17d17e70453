// Runs actors' methods. An attempt is one run of a method, and gets exactly one outcome. Its `Turn` collects its
// changes. They go to the `Writer`, which answers the caller once they are stored. A `mailKey` marks a tell or timer.
import { TransientSet } from '../../../core/base/transient.ts'
import type { AlthingError } from '../../../core/contracts/errors.ts'
import { noteFailure } from '../../../core/contracts/tracing.ts'
import { type Request, shownMethod } from '../actor-parts.ts'
import { CallGraph, type Waits } from '../calling/call-cycles.ts'
import type { Silo } from '../hosting/silo.ts'
import { builtInMethod } from '../methods/built-in-methods.ts'
import { lostChanges, missingMethod, ordinaryFailure } from '../methods/method-errors.ts'
import { Turn } from '../methods/turn.ts'
import { isLongCall } from '../receipts/kept-keys.ts'
import { recordOutcome } from '../receipts/outcomes.ts'
import { type Answer, answerOf, Write } from '../storage/write.ts'
import { type Activation, isThenable } from './activation.ts'
import { enforceTimeout } from './cancellation.ts'
import { Pacer } from './pacer.ts'
import { failWake } from './wake-and-sleep.ts'
import { asAttempt } from '../../../core/retries/work-attempt.ts'
import { retryHintOf } from '../../../core/retries/retry-errors.ts'
import { responseError } from '../../../core/retries/judge-failure.ts'

/** A method, a `wake` or a receipt lookup that has returned a promise and is still running. */
export interface Attempt {
  readonly actor: Activation
  /** Absent for a `wake`. If the caller resends the call, the new request replaces the first. */
  request: Request | undefined
  readonly turn: Turn | undefined
  readonly sinceMs: number
  /** True for a read-only method, which runs beside other methods. */
  readonly isReader: boolean
  /** Set once the method's signal has fired. `error` is then the outcome, whatever the method returns. */
  stop?: { readonly error: AlthingError; readonly atMs: number }
  /** Settles after the method's promise. Only `CallGraph` may await it. */
  ended: Promise<void> | undefined
  waits?: Waits
  /** Withdraws the report that the attempt is stuck. Present only while it is reported. */
  unname?: (() => void) | undefined
}

/** How a method ended: within `quickMs`, later, or `stopped` by a cancel or a timeout. */
type Ending = 'quick' | 'slow' | 'stopped'

/** A method that takes less than this is cheap to run again. */
export const quickMs = 500

export class Attempts {
  readonly running = new TransientSet<Attempt>()
  /** For each asynchronous method that has ended, whether all its runs were quick. */
  readonly isQuick = new Map<string, boolean>()
  readonly pacer: Pacer
  /** How many methods are on the call stack. Calls that they make continue work that was already admitted. */
  depth = 0
  readonly #silo: Silo
  readonly #graph: CallGraph

  constructor(silo: Silo) {
    this.#silo = silo
    this.#graph = silo.parts.client.callGraph ??= new CallGraph()
    this.#graph.hosts.add(this)
    silo.signal.addEventListener('abort', () => this.#graph.hosts.delete(this))
    this.pacer = new Pacer(silo.world, () => silo.dispatcher.scheduler.resume())
  }

  /** The running methods, as `ID.METHOD`. */
  get names(): string[] {
    return [...this.running].map(
      ({ actor, request }) => `${actor.id}.${shownMethod(request?.method ?? 'wake')}`,
    )
  }

  /** Runs the request's method. A synchronous one finishes here; any other is tracked until {@link end}. */
  start(actor: Activation, request: Request, isReader: boolean): void {
    const { kind, catalog, shutdown, parts } = this.#silo
    const method = kind.methods.get(request.method) ?? builtInMethod(request)
    if (method === undefined)
      return this.#silo.rebalancer.movesFor(actor.partition, request.method)
        ? request.again(false)
        : request.refuse(missingMethod(request.method))
    request.operation?.waitedUntil(parts.world.clock.monotonicMs(), 'althing.mailbox.waited_ms')
    catalog.packer.unpack(actor)
    const turn = new Turn(actor, this.#silo, request.hops, isReader)
    if (!isReader) catalog.apply(actor, 'start')
    let result: unknown
    let isThrown = false
    this.depth++
    try {
      const call = (): unknown => method(turn, request.input as never)
      const run = request.mailKey === undefined ? call : () => asAttempt(turn, call)
      result = request.around(shutdown === undefined ? run : () => shutdown.around(run))
    } catch (error) {
      isThrown = true
      result = error
    }
    this.depth--
    // Even a synchronous method is still pending if its changes need records to be loaded.
    let pending: PromiseLike<unknown> | undefined
    if (!isThrown) pending = isThenable(result) ? result : Turn.load(turn)?.then(() => result)
    const hasReturned = pending === undefined && !isThrown
    if (hasReturned && !isReader && isPlainRead(actor, request, turn)) {
      catalog.apply(actor, 'finish')
      return request.succeed(result, undefined)
    }
    if (pending === undefined)
      return this.#finish(actor, turn, answerOf(request, isThrown, result), 'quick', isReader)
    const attempt = this.add(actor, request, turn, isReader)
    this.pacer.started(request.method, attempt.sinceMs)
    this.#await(attempt, turn, pending)
    parts.world.clock.standDuring?.(attempt.ended)
  }

  /** True if the request is a resend of the running call, and will get its outcome. */
  rejoin(actor: Activation | undefined, request: Request): boolean {
    const attempt = actor?.attempt
    if (attempt?.turn === undefined || attempt.request?.serial() !== request.serial()) return false
    attempt.request.again(true)
    attempt.request = request
    return true
  }

  /** Ends a tracked attempt with its result or error. An attempt without a request is a wake-up that failed. */
  end(attempt: Attempt, isThrown: boolean, value: unknown): void {
    const { actor, request, turn, sinceMs, stop, isReader } = attempt
    if (!this.remove(attempt)) return
    if (request === undefined) return failWake(this.#silo, actor, value)
    if (turn === undefined) {
      request.refuse(value)
      this.#silo.catalog.apply(actor, 'finish')
    } else if (stop === undefined) {
      const isQuick = this.#silo.nowMs - sinceMs < quickMs
      this.pacer.ended(request.method, sinceMs)
      if (!isQuick || !this.isQuick.has(request.method)) this.isQuick.set(request.method, isQuick)
      this.#finish(actor, turn, answerOf(request, isThrown, value), isQuick ? 'quick' : 'slow', isReader)
    } else this.#finish(actor, turn, answerOf(request, true, stop.error), 'stopped', isReader)
    this.#silo.dispatcher.runQueued(actor)
  }

  /** Discards an attempt whose actor leaves this host. Unless it was stopped, it runs again at the next owner. */
  abandon(attempt: Attempt): void {
    const { actor, request, turn, stop } = attempt
    if (!this.remove(attempt)) return
    if (stop === undefined) request?.again(false)
    else request?.refuse(stop.error)
    for (const cancel of actor.takeCancels() ?? []) cancel.again(false)
    if (turn !== undefined) Turn.lose(turn, lostChanges(actor.id, 'the actor has left this host'))
  }

  tick(): void {
    const { nowMs } = this.#silo
    for (const attempt of this.running) enforceTimeout(this.#silo, attempt, nowMs)
    this.#graph.findCycles(nowMs)
  }

  /** Tracks `wake` or `migrate` as an attempt, so that the activation fails if the step times out. */
  timed<T>(actor: Activation, step: PromiseLike<T>): Promise<T> {
    const attempt = this.add(actor)
    return Promise.resolve(step).finally(() => this.remove(attempt))
  }

  add(actor: Activation, request?: Request, turn?: Turn, isReader = false): Attempt {
    const attempt = { actor, request, turn, isReader, sinceMs: this.#silo.nowMs, ended: undefined }
    this.running.add(attempt)
    if (isReader) (actor.extend().readers ??= new TransientSet()).add(attempt)
    else actor.attempt = attempt
    return attempt
  }

  /** Returns false if the attempt was already removed. */
  remove(attempt: Attempt): boolean {
    if (!this.running.delete(attempt)) return false
    attempt.unname?.()
    if (attempt.isReader) attempt.actor.extras?.readers?.delete(attempt)
    else attempt.actor.attempt = undefined
    return true
  }

  #await(attempt: Attempt, turn: Turn, result: PromiseLike<unknown>): void {
    const fail = (error: unknown): void => this.end(attempt, true, ordinaryFailure(error))
    attempt.ended = Promise.resolve(result).then((value) => {
      const loading = Turn.load(turn)
      if (loading === undefined) return this.end(attempt, false, value)
      return loading.then(() => this.end(attempt, false, value), fail)
    }, fail)
  }

  /** Commits the changes of a method that has ended, unless it threw, and has the request answered. */
  #finish(actor: Activation, turn: Turn, original: Answer, ending: Ending, isReader: boolean): void {
    const returned = failIfErrorResponse(original)
    const { request, isThrown, value } = returned
    const { method, mailKey } = request
    const write = isReader ? undefined : Turn.end(turn)
    if (isThrown) noteFailure(value, request.operation)
    // Log only what nobody else reports: a local caller gets the stack, and a tell is logged by its delivery.
    // A `reject` is a deliberate answer.
    const isUnexpected = isThrown && ending !== 'stopped' && retryHintOf(value).reason !== 'rejected'
    if (isUnexpected && request.isAwaitedHere !== true && mailKey === undefined)
      this.#silo.warn('a method of an actor threw', value, { id: actor.id, method: shownMethod(method) })
    if (actor.phase === 'gone') return request.again(false)
    const key = isReader || (ending === 'quick' && isLongCall(request)) ? undefined : request.key
    // Even without changes, a keyed call must store its receipt, and a tell must be deleted.
    const mustCommit = !isThrown && (write ?? key ?? mailKey) !== undefined
    const answer = mustCommit ? this.#commit(turn, returned) : returned
    const followUp = answer.isThrown ? request.afterFailure?.(answer.value) : undefined
    if (followUp !== undefined) return this.start(actor, followUp, false)
    // A failed tell is refused at once, so that the sender's next tell does not overtake it.
    if (answer.isThrown && mailKey !== undefined) request.refuse(answer.value)
    else if (ending === 'stopped') request.fail(value)
    else this.#silo.writer.answer(actor, answer)
    if (isReader) return
    if (request.isRemote === true || actor.extras !== undefined) this.#record(actor, answer, ending)
    this.#silo.catalog.apply(actor, 'finish')
  }

  #commit(turn: Turn, { request, value }: Answer): Answer {
    try {
      const answer = this.#silo.writer.keep(Turn.complete(turn), request, value)
      Turn.adopt(turn)
      return answer
    } catch (error) {
      return answerOf(request, true, error)
    }
  }

  /** Stores the outcome of a remote call that left no receipt, so that a resend gets it. Then confirms any cancels. */
  #record(actor: Activation, answer: Answer, ending: Ending): void {
    const { request, isThrown, receipt } = answer
    const cancels = actor.takeCancels()
    const isUnrecorded = request.isRemote === true && receipt === undefined
    // A deadline of 0 means that the caller is already resending. Then, or after a costly run, the next owner must
    // know.
    const mustBeStored = isUnrecorded && (ending !== 'quick' || request.deadlineMs === 0)
    const isRemembered = mustBeStored || (isUnrecorded && isThrown)
    if (!isRemembered && cancels === undefined) return
    const { writer } = this.#silo
    const write = new Write(actor)
    const confirmations = cancels?.map((cancel) => answerOf(cancel, false, true)) ?? []
    for (const each of isRemembered ? [answer, ...confirmations] : confirmations)
      recordOutcome(write, writer.room, each)
    if (mustBeStored || cancels?.some(({ isRemote }) => isRemote) === true) writer.add(write)
    for (const each of confirmations) writer.answer(actor, each)
  }
}

/** The most common call: the method has nothing to commit, and no earlier write to wait for. */
function isPlainRead({ phase, lastWrite }: Activation, { key, mailKey }: Request, turn: Turn): boolean {
  if (phase !== 'running' || Turn.end(turn) !== undefined) return false
  return lastWrite === undefined && key === undefined && mailKey === undefined
}

/** Turns an HTTP error response that a tell or timer returns into a failure, since no caller would read it. */
function failIfErrorResponse(answer: Answer): Answer {
  const { request, isThrown, value } = answer
  const error = isThrown || request.mailKey === undefined ? undefined : responseError(value)
  return error === undefined ? answer : answerOf(request, true, error)
}
