// Tracks the current attempt, so that a rate limit can see that it has already let one of its calls pass. Refusing
// the next call would make the retry repeat the first.
import { Ambient } from '../base/ambient.ts'

/** One attempt of a job, step, tell, task or cron run. */
export interface WorkAttempt {
  readonly owner: { readonly signal: AbortSignal }
  /** The limits that have let one of the attempt's calls pass. */
  readonly passed: WeakSet<object>
  isOver: boolean
}

const attempts = new Ambient<WorkAttempt>()

/** Turns tracking on. Until then, attempts cost nothing. */
export function trackAttempts(): void {
  attempts.hold()
}

export function asAttempt<T>(owner: WorkAttempt['owner'], work: () => T): T {
  if (!attempts.isOn) return work()
  const attempt = { owner, passed: new WeakSet(), isOver: false }
  const end = (): void => void (attempt.isOver = true)
  let result: T | undefined
  try {
    result = attempts.runHeld(attempt, work)
    // A second consumer of the promise would end V8's async stack trace, by which actors find their call cycles.
    return result instanceof Promise ? (result.finally(end) as T) : result
  } finally {
    if (!(result instanceof Promise)) end()
  }
}

export function currentAttempt(): WorkAttempt | undefined {
  const { value } = attempts
  return value?.isOver === false ? value : undefined
}
