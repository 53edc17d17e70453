// Work that a resilience policy refuses has not failed, so it waits without using an attempt
// (docs/design/values-and-failures.md#refused-work-waits).
import type { WaitingWork } from '../block/wake-work.ts'
import { isAlthingError } from '../contracts/errors.ts'
import { retryAfterMsOf } from '../contracts/retry-after.ts'
import type { World } from '../contracts/world.ts'
import { type RetryHint, retryHintOf } from './retry-errors.ts'

/** A call that a policy did not let through. */
export interface Refusal {
  readonly by: string
  readonly retryAfterMs: number
  /** True if a budget has set the time at which the work returns. That wait has neither jitter nor a limit. */
  readonly isScheduled?: boolean
}

export interface RefusedWork {
  /** The work's limit on attempts. With a limit of 1 it does not wait, since it would then run twice. */
  readonly maxAttempts: number
  /** From the work's earlier {@link RefusalWait}, if it had one. */
  readonly refusedSinceMs: number | undefined
}

/** A hint for `decideRetry`. */
export interface RefusalWait extends RetryHint {
  readonly delayMs: number
  readonly isUncounted: true
  /** The time of the first refusal, in Unix milliseconds. Store it with the work, until the work ends. */
  readonly refusedSinceMs: number
}

/** After this time, refusals use up attempts as other errors do. */
export const maxRefusalWaitMs = 86_400_000
const spread = { minMs: 1_000, maxMs: 300_000 }
const refusers: readonly unknown[] = ['breaker', 'limit', 'bulkhead', 'level', 'operator']
const maxCauses = 3

/** Returns the refusal behind an error, unless the user's `reject` or `retryAfter` has already decided. */
export function refusalIn(error: unknown, depth = 0): Refusal | undefined {
  if (depth > maxCauses || Object.keys(retryHintOf(error)).length > 0) return undefined
  const isBusy = isAlthingError(error, 'overloaded') || isAlthingError(error, 'unavailable')
  // The attempt has already made calls, which each retry would repeat. So its retries must stay bounded.
  if (isBusy && error.details?.['isMidway'] === true) return undefined
  const by = isBusy ? error.details?.['by'] : undefined
  if (isBusy && by === 'limit' && error.details?.['budget'] !== undefined)
    return { by, retryAfterMs: retryAfterMsOf(error), isScheduled: true }
  if (refusers.includes(by)) return { by: by as string, retryAfterMs: retryAfterMsOf(error) }
  return refusalIn((Object(error) as Partial<Error>).cause, depth + 1)
}

/**
 * Returns how long refused work waits, or `undefined` if this counts as a failure. The jitter grows with the time
 * already waited, so that a backlog neither returns at once nor spins against a limit.
 */
export function refusalWait(
  { clock, random }: { readonly clock: { wallMs(): number }; readonly random: { float(): number } },
  refusal: Refusal | undefined,
  work: RefusedWork,
): RefusalWait | undefined {
  if (refusal === undefined || work.maxAttempts === 1) return undefined
  const nowMs = clock.wallMs()
  if (refusal.isScheduled) return { delayMs: refusal.retryAfterMs, isUncounted: true, refusedSinceMs: nowMs }
  const { refusedSinceMs = nowMs } = work
  const waitedMs = Math.max(0, nowMs - refusedSinceMs)
  if (waitedMs >= maxRefusalWaitMs) return undefined
  const spreadMs = Math.min(spread.maxMs, Math.max(spread.minMs, waitedMs / 2))
  const delayMs = Math.min(refusal.retryAfterMs + random.float() * spreadMs, maxRefusalWaitMs - waitedMs)
  return { delayMs: Math.ceil(delayMs), isUncounted: true, refusedSinceMs }
}

type ListWaiter = (work: WaitingWork, delayMs: number) => Promise<void>

const waiterList = Symbol.for('althing.waiterList')

/** Gives a limit's refusal the means to list the work that it sends to the store, so that an operator can release it. */
export function withWaiterList<Refused extends Error>(error: Refused, list: ListWaiter): Refused {
  return Object.defineProperty(error, waiterList, { value: list })
}

/** Tells the limit behind an error, if there is one, that the work now waits for it. Never rejects. */
export async function listWaiter(
  error: unknown,
  work: WaitingWork,
  delayMs: number,
  depth = 0,
): Promise<void> {
  const { cause, [waiterList]: list } = Object(error) as Error & { [waiterList]?: ListWaiter }
  if (list !== undefined) await list(work, delayMs)
  else if (depth < maxCauses) await listWaiter(cause, work, delayMs, depth + 1)
}

const logEveryMs = 60_000

/** Logs the waits of one queue or workflow, at most once a minute, since a whole backlog may be refused. */
export class RefusalLog {
  readonly #world: Pick<World, 'clock' | 'logger'>
  #loggedAtMs = -Infinity

  constructor(world: Pick<World, 'clock' | 'logger'>) {
    this.#world = world
  }

  /** `work` is a phrase such as "a job". */
  waits(work: string, fields: { readonly error: string } & Readonly<Record<string, unknown>>): void {
    const { clock, logger } = this.#world
    if (clock.monotonicMs() - this.#loggedAtMs < logEveryMs) return
    this.#loggedAtMs = clock.monotonicMs()
    const message = `a resilience policy refused a call of ${work}, which waits without using an attempt`
    logger.log('warn', message, fields)
  }
}
