// With the `serverless` option, workers run only during a call of `althing.work()`. The time in which at least one such
// call is open is a shift (docs/decisions/0220-work-is-a-call-with-a-deadline.md).
import { refusal } from './errors.ts'

/** One worker's part in each shift. */
export interface Duty {
  /** The name of the queue whose jobs it takes. */
  readonly queue?: string
  /** Works until the signal fires. Resolves once it holds nothing in the store. Never rejects. */
  serve?(ended: AbortSignal): Promise<void>
  /** Starts what is due. Resolves with the milliseconds until more is, or `Infinity`. */
  look(signal: AbortSignal): Promise<number>
  /** Call {@link Shifts.changed} when this may have become false. */
  isBusy?(): boolean
  /** There may be new work, or more time. */
  wake?(): void
  /** Stops the running work, and returns it to the store. */
  handOver?(): Promise<unknown>
}

export interface Shifts {
  /** No job or step may start: there is no shift, or it is about to end. */
  readonly isShort: boolean
  /** The time that the longest call of the latest shift was given. */
  readonly lengthMs: number
  /** These may store something just before the running work is handed over. */
  readonly beforeHandOver: Set<() => Promise<unknown>>
  /** Returns what removes it. */
  add(duty: Duty): () => void
  /** Some work has begun or ended, so the shift must look again before it ends. */
  changed(): void
  /** Whether work that began at this monotonic time has had about all the time that a call can give. */
  hasHadWholeCall(sinceMs: number): boolean
  /** A commit has made work due after this delay. */
  due(delayMs: number, queue?: string): void
  /** Tells the `wake` hook of the due work, in the caller's async context. Never rejects. */
  tell(): Promise<void>
}

/** Work that has had a whole call this often, and was cut off each time, is taken to never fit. */
export const maxOverruns = 3

export function neverFits(what: string, { lengthMs }: Shifts): string {
  const advice = 'split it, give work() more time, or run it on a resident worker'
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
