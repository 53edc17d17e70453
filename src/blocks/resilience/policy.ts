import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { errorText } from '../../core/base/error-text.ts'
import type { Work } from './attempt.ts'
import type { BreakerState } from './circuit-breaker.ts'
import {
  type ForcedState,
  isFailure,
  PolicyCall,
  type PolicyState,
  type PolicyWorld,
  type Refuser,
} from './policy-call.ts'
import { parseRules, type PolicyRules, type Sharing } from './policy-rules.ts'

export interface PolicyOptions {
  /** Whether an error speaks against the dependency. Default: all do, except errors of the caller (`invalid-argument`, `not-found`, …). */
  readonly isFailure?: (error: unknown) => boolean
  /** Whether an answer is a failure, such as a response with status 503. It is tried again like an error; the last one is returned as it is. */
  readonly isBadAnswer?: (answer: unknown) => boolean
}

export interface RunOptions<T> {
  /** The work must not be done twice: it is repeated only after an error that says that nothing was done (`outcome: 'none'`), and gets no company. Default false. */
  readonly once?: boolean
  readonly signal?: AbortSignal
  /** The rate limit counts the calls of each key by themselves: of each user, say. */
  readonly key?: string
  /** Gives the answer when the call has failed or may not be made. */
  readonly fallback?: (error: unknown) => Promise<T> | T
}

/** What a policy has done since it was made, and how it stands. Plain JSON. */
export interface PolicyView {
  readonly name: string
  readonly state: BreakerState
  readonly calls: number
  readonly failures: number
  readonly timeouts: number
  readonly retries: number
  readonly hedges: number
  readonly fallbacks: number
  /** Attempts that were not made, by what forbade them. */
  readonly refused: Readonly<Record<Refuser, number>>
  readonly underWay: number
  readonly waiting: number
  /** What the last failure said. */
  readonly problem?: string
}

const problemCharsMax = 200

/** Protects calls to one dependency, and the dependency from its callers. */
export class Policy {
  readonly name: string
  readonly #state: PolicyState
  readonly #sharing: Sharing | undefined
  #given: PolicyRules

  /** Throws `invalid-argument`. `sharing`: for rules that act for the whole cluster. */
  constructor(
    world: PolicyWorld,
    name: string,
    rules: PolicyRules,
    options: PolicyOptions = {},
    sharing?: Sharing,
  ) {
    assertKnownOptions(options, ['isFailure', 'isBadAnswer'])
    this.name = name
    this.#sharing = sharing
    this.#given = rules
    this.#state = {
      name,
      world,
      isFailure: options.isFailure ?? isFailure,
      isBadAnswer: options.isBadAnswer,
      counts: { calls: 0, failures: 0, timeouts: 0, retries: 0, hedges: 0, fallbacks: 0 },
      refused: { breaker: 0, limit: 0, bulkhead: 0, level: 0, operator: 0 },
      rules: parseRules(rules, { world, sharing }),
      level: 0,
      forced: undefined,
      problem: undefined,
    }
  }

  /** Does the work under the rules. Rejects as the work does, or with `timeout`, `unavailable` (the breaker is open) or `overloaded` (a limit is reached). */
  run<T>(work: Work<T>, options: RunOptions<T> = {}): Promise<T> {
    const { signal, key, fallback } = options
    const result = new PolicyCall(this.#state, signal, options.once === true).run(work, key)
    return fallback === undefined ? result : this.#orElse(fallback, result, signal)
  }

  /** A function that does the same under the rules. */
  wrap<Args extends unknown[], T>(work: (...args: Args) => Promise<T> | T): (...args: Args) => Promise<T> {
    const run = (bound: Work<T>): Promise<T> => this.run(bound)
    return function (this: unknown, ...args) {
      return run(() => work.apply(this, args))
    }
  }

  /** Other rules from the next call on. Throws `invalid-argument`; the old rules stay then. */
  reconfigure(rules: PolicyRules): void {
    const before = { rules: this.#given, deciders: this.#state.rules }
    this.#state.rules = parseRules(rules, { world: this.#state.world, sharing: this.#sharing, before })
    this.#given = rules
  }

  /** The level of degradation: 0 when all is well, up to 9. */
  set level(level: number) {
    this.#state.level = level
  }

  /** An operator's word counts for more than the breaker's, and than the level. `undefined`: no longer. */
  set forced(state: ForcedState | undefined) {
    this.#state.forced = state
  }

  get view(): PolicyView {
    const { rules, world, forced, counts, refused, problem } = this.#state
    const { breaker, bulkhead } = rules
    return {
      name: this.name,
      state: forced ?? breaker?.state(world.clock.monotonicMs()) ?? 'closed',
      ...counts,
      refused: { ...refused },
      underWay: bulkhead?.underWay ?? 0,
      waiting: bulkhead?.waiting ?? 0,
      ...(problem === undefined ? {} : { problem: errorText(problem).slice(0, problemCharsMax) }),
    }
  }

  async #orElse<T>(
    fallback: (error: unknown) => Promise<T> | T,
    result: Promise<T>,
    signal: AbortSignal | undefined,
  ): Promise<T> {
    try {
      return await result
    } catch (error) {
      if (signal?.aborted === true) throw error
      this.#state.counts.fallbacks += 1
      return await fallback(error)
    }
  }
}
