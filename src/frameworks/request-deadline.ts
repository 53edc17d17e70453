import type { Duration } from '../core/base/duration.ts'
import { durationArgument } from '../core/contracts/duration-argument.ts'
import { wholeNumber } from '../core/contracts/whole-number.ts'
import type { World } from '../core/contracts/world.ts'
import { currentScope } from '../core/block/call-scope.ts'
import { limitsInHeaders } from '../blocks/resilience/scope-headers.ts'
import { type RequestStep, tooLate, type Visit, type WebReply } from './visit.ts'

export interface DeadlineRules {
  /** The time limit for each request. A client can ask for a shorter one. Default: only the client's deadline. */
  readonly deadline?: Duration
  /** The retry budget shared by all downstream calls of one request. Default: the budget that the client sends. */
  readonly retries?: number
}

/** Sets a request's deadline and retry budget from its headers, within this server's own limits. */
export class RequestDeadline implements RequestStep<unknown> {
  readonly #clock: World['clock']
  readonly #deadlineMs: number
  readonly #retries: number

  /** Throws `invalid-argument`. */
  constructor({ clock }: Pick<World, 'clock'>, { deadline, retries }: DeadlineRules) {
    this.#clock = clock
    this.#deadlineMs = deadline === undefined ? Infinity : durationArgument('deadline', deadline, 1)
    this.#retries = retries === undefined ? Infinity : wholeNumber('retries', retries, 0, 1_000_000)
  }

  enter(visit: Visit<unknown>): WebReply | undefined {
    const { leftMs, retriesLeft } = limitsInHeaders(visit.request.headers)
    if (leftMs === 0) return visit.refuse(504, tooLate())
    // The middleware may run twice: for all routes, and with a shorter deadline for some.
    const outer = currentScope()
    const endMs = this.#clock.monotonicMs() + Math.min(leftMs, this.#deadlineMs)
    visit.deadlineMs = Math.min(endMs, outer?.deadlineMs ?? endMs)
    visit.retriesLeft = Math.min(retriesLeft, this.#retries, outer?.retriesLeft ?? retriesLeft)
    return undefined
  }
}
