// With the `serverless` option, workers run only during a call of `althing.work()`. The time in which at least one such
// call is open is a shift (docs/design/queues-and-cron.md#serverless-hosts).
import type { AttemptMeter, Overruns } from '../serverless/attempt-meter.ts'
import { refusal } from './errors.ts'

/** One worker's part in each shift. */
export interface Duty {
  /** The name of the queue whose jobs it takes. A schedule is a queue of its own. */
  readonly queue?: string
  /** Works until the signal fires. Resolves once it holds nothing in the store. Never rejects. */
  serve?(ended: AbortSignal): Promise<void>
  /** Starts what is due. Resolves with the milliseconds until more is, or `Infinity`. */
  look(signal: AbortSignal): Promise<number>
  /** Call {@link Shifts.changed} when this may have become false. */
  isBusy?(): boolean
  /** Called when there may be new work, or more time. */
  wake?(): void
  /** Stops the running work, and returns it to the store. */
  handOver?(): Promise<unknown>
}

/** A step, job or cron run that is about to begin. */
export interface ShiftWork extends Overruns {
  /** The queue of its {@link Duty}. */
  readonly queue: string
  readonly step?: string
  readonly timeoutMs?: number | undefined
  /** True if a repeat would change nothing outside Althing. */
  readonly isHarmless?: boolean
  /** True if the attempt is running, and would have to start over if it were put off. */
  readonly hasBegun?: boolean
}

/** The view that workers have of a serverless client's shifts. */
export interface Shifts {
  /** True if no job or step may start: there is no shift, or it is about to end. */
  readonly isShort: boolean
  /** The time that the longest call of the latest shift was given. */
  readonly lengthMs: number
  /** Hooks that may store something just before the running work is handed over. */
  readonly beforeHandOver: Set<() => Promise<unknown>>
  /** Registers a worker. Returns a function that removes it. */
  add(duty: Duty): () => void
  /** Call this when work has begun or ended, so that the shift checks again before it ends. */
  changed(): void
  /** Like `isShort`, but also true while this queue waits for a call with more time. */
  isShortFor(queue: string): boolean
  /**
   * Whether the work may begin in the time left. If not, its queue waits for another call, and the hook is asked for
   * one. `takenAtMs` is when the worker took it, on the monotonic clock. Default: now.
   */
  admits(work: ShiftWork, takenAtMs?: number): boolean
  /** Call this as an attempt begins, with the `takenAtMs` that it was admitted with. */
  measure(work: ShiftWork, takenAtMs?: number): AttemptMeter
  /** Records that a commit has made work due after this delay. */
  due(delayMs: number, queue?: string): void
  /** Reports the due work to the user's `wake` hook, in the caller's async context. Never rejects. */
  tell(): Promise<void>
}

/** Work that was cut off this often, each time after a whole call without progress, is assumed never to fit. */
export const maxOverruns = 3

const usualAdvice = 'split it, store its progress, give work() more time, or run it on a resident worker'

export function neverFits(what: string, { lengthMs }: Shifts, advice = usualAdvice): string {
  return `${what} does not finish within the ${Math.round(lengthMs)} ms of a call of work(); ${advice}`
}

/** Throws `invalid-argument` in a serverless client. */
export function assertResident(world: { readonly isServerless?: boolean }, what: string): void {
  if (world.isServerless !== true) return
  const advice = 'do it in a process that stays up, and opens the store without that option'
  throw refusal(
    'invalid-argument',
    `${what} needs a resident process, but this client has the serverless option; ${advice}`,
    { field: 'serverless' },
  )
}
