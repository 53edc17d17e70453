import { BurstTracker } from '../../core/admission/burst-tracker.ts'
import { errorText } from '../../core/base/error-text.ts'
import {
  AlthingError,
  asAlthingError,
  errorFromJson,
  isAlthingError,
  refusal,
} from '../../core/contracts/errors.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import { resultJson, valueDialects } from '../../core/contracts/values.ts'
import { settledWithin, untilAborted, WaitLimit } from '../../core/contracts/waiting.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { currentScope } from '../../core/block/call-scope.ts'
import type { MessageHeader } from '../../core/messages/message.ts'
import { type BusHeader, type BusMessage, dataOf } from './bus-message.ts'
import type { Inbox } from './inbox.ts'
import type { Repliers } from './repliers.ts'

export interface RequestsParts {
  readonly world: World
  /** This process's id on the bus. The results of `newId` begin with it. */
  readonly self: string
  newId(): string
  readonly repliers: Repliers
  /** See `Broadcast.address`. */
  readonly address: string | undefined
  readonly send: (
    header: BusHeader,
    data: string,
    address: string | undefined,
    signal?: AbortSignal,
  ) => Promise<void>
}

export interface Question {
  readonly header: MessageHeader & { readonly subject: string }
  readonly data: string
  readonly timeoutMs: number
  /** In a burst, the default timeout counts from the last reply to an earlier request. */
  readonly isDefaultTimeout: boolean
  readonly signal: AbortSignal | undefined
}

type AnswerFailure = Pick<BusHeader, 'error' | 'hasLeft'>

const refusalLingerMs = 20
/** How long to wait for requests to be handed back. A store that is down must not hold up a close. */
const handBackMs = 1_000

/** Both sides of request/reply on the bus: it sends each request to one replier, and answers those sent here. */
export class Requests {
  readonly #parts: RequestsParts
  readonly #bursts: BurstTracker
  readonly #awaitedAnswers = new Map<string, PromiseWithResolvers<BusMessage>>()
  readonly #inboxes = new Map<string, Inbox>()
  readonly #refusals: [BusMessage, AlthingError][] = []
  #refusalTimer: Timer | undefined
  #roundRobin = 0

  constructor(parts: RequestsParts) {
    this.#parts = parts
    this.#bursts = new BurstTracker(parts.world)
  }

  /** Sends a request to the subject's repliers in rotation, and awaits the answer. One that has left is skipped. */
  async ask({ header, data, signal, ...question }: Question): Promise<unknown> {
    const { world, repliers, send, self, newId } = this.#parts
    const { subject } = header
    const scope = currentScope()
    const askedMs = world.clock.monotonicMs()
    const scopeLeftMs = Math.max(0, (scope?.deadlineMs ?? Infinity) - askedMs)
    const timeoutMs = Math.min(question.timeoutMs, Math.ceil(scopeLeftMs))
    const id = newId()
    let outcome: 'none' | 'unknown' = 'none'
    const late = (): AlthingError =>
      new AlthingError('timeout', `${subject} was not answered within ${timeoutMs} ms`, { outcome })
    const mayWaitInBurst = question.isDefaultTimeout && scopeLeftMs === Infinity
    const pending = this.#bursts.begin(mayWaitInBurst ? {} : { timeoutMs })
    const limit = new WaitLimit()
      .endWith(signal)
      .endWith(scope?.signal)
      .endAfter({ timers: pending }, timeoutMs, late)
    let answered = Promise.withResolvers<BusMessage>()
    this.#awaitedAnswers.set(id, answered)
    const gone = new Set<string>()
    const retriesLeft = Number.isFinite(scope?.retriesLeft) ? scope?.retriesLeft : undefined
    const askUntilAnswered = async (): Promise<BusMessage> => {
      for (;;) {
        const candidates = await repliers.find(subject, gone, { signal: limit.signal })
        const replier = candidates[this.#roundRobin % candidates.length]
        if (replier === undefined) throw noReplier(subject)
        this.#roundRobin++
        const { id: to, address } = replier
        const replyTo = address && this.#parts.address
        outcome = 'unknown'
        const leftMs = Math.max(0, Math.ceil(askedMs + timeoutMs - world.clock.monotonicMs()))
        const budget = { timeoutMs: pending.waitsInBurst ? timeoutMs : leftMs, retriesLeft }
        await send({ ...header, id, to, from: self, replyTo, ...budget }, data, address, limit.signal)
        const answer = await answered.promise
        if (answer.header.hasLeft !== true) return answer
        outcome = 'none'
        gone.add(to)
        answered = Promise.withResolvers()
        this.#awaitedAnswers.set(id, answered)
      }
    }
    try {
      const answer = await untilAborted(askUntilAnswered(), limit.signal, ({ reason }) => reason)
      pending.answered()
      if (answer.header.error !== undefined) throw errorFromJson(answer.header.error)
      return dataOf(answer)
    } finally {
      limit.dispose()
      pending.end()
      this.#awaitedAnswers.delete(id)
    }
  }

  /** Gives an inbox an id, and routes the requests for that id to it until `stop` is called. */
  serve(inbox: Inbox): { readonly id: string; stop(): void } {
    const id = this.#parts.newId()
    this.#inboxes.set(id, inbox)
    return { id, stop: () => this.#inboxes.delete(id) }
  }

  /** Handles a request or an answer for this process. Those for other processes are ignored. */
  take(message: BusMessage): void {
    const { id, to = '', from } = message.header
    const { self } = this.#parts
    // Only a request names its sender. It is addressed to a replier, whose id begins with its process's id.
    if (from === undefined) {
      if (to === self) this.#awaitedAnswers.get(id)?.resolve(message)
      return
    }
    if (!to.startsWith(`${self}.`)) return
    const inbox = this.#inboxes.get(to)
    if (inbox === undefined) void this.#sendAnswer(message, '', { hasLeft: true })
    else inbox.offer(message, (error) => this.#refuse(message, error))
  }

  /** Sends the result or the error of `reply` to the requester. */
  async answer(question: BusMessage, reply: () => unknown, handled: () => void): Promise<void> {
    try {
      const data = resultJson('data', await reply(), valueDialects.internal)
      this.#sendRefusals()
      const written = this.#sendAnswer(question, data)
      // Let the next request start now. Otherwise a replier would serve one for each write of the store.
      handled()
      await written
    } catch (error) {
      const { subject, id } = question.header
      const text = 'a bus reply handler threw; the error is sent to the requester'
      logUserError(this.#parts.world, 'warn', text, error, { subject, id })
      const written = this.#sendAnswer(question, '', { error: sentError(error).toJSON() })
      handled()
      await written
    }
  }

  /** Asks the senders of an inbox's unstarted requests to try another replier. */
  async handBack(inbox: Inbox): Promise<void> {
    const answers = inbox.takeBacklog().map((question) => this.#sendAnswer(question, '', { hasLeft: true }))
    if (answers.length > 0) await settledWithin(this.#parts.world, Promise.all(answers), handBackMs)
  }

  /** Refuses a request shortly. Refusals travel with the next answer, which would otherwise wait behind their write. */
  #refuse(question: BusMessage, error: AlthingError): void {
    this.#refusals.push([question, error])
    this.#refusalTimer ??= this.#parts.world.timers.after(refusalLingerMs, () => this.#sendRefusals())
  }

  #sendRefusals(): void {
    this.#refusalTimer?.cancel()
    this.#refusalTimer = undefined
    for (const [question, error] of this.#refusals.splice(0))
      void this.#sendAnswer(question, '', { error: error.toJSON() })
  }

  async #sendAnswer({ header }: BusMessage, data: string, failure?: AnswerFailure): Promise<void> {
    const { world, send } = this.#parts
    const { id, subject, from: to, replyTo, traceparent } = header
    const atMs = world.clock.wallMs()
    try {
      await send({ id, subject, to, atMs, traceparent, ...failure }, data, replyTo)
    } catch (cause) {
      // The reply was not sent, perhaps because it is too large. `answer` then sends this error instead.
      if (failure === undefined && asAlthingError(cause).outcome === 'none') throw cause
      world.logger.log('warn', 'could not send the reply to a bus request; the request will time out', {
        subject,
        error: errorText(cause),
      })
    }
  }
}

function noReplier(subject: string): AlthingError {
  return refusal('unavailable', `no reply handler is subscribed to the subject ${subject}`, { subject })
}

function sentError(error: unknown): AlthingError {
  return isAlthingError(error) ? error : new AlthingError('failed', errorText(error), { outcome: 'unknown' })
}
