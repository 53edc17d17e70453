// Lets a rate limit see that it has already passed a call of this attempt. To refuse the next would repeat that one.
import { Ambient } from '../base/ambient.ts'

/** One attempt of a job, step, tell, task or cron run. */
export interface WorkAttempt {
  readonly owner: { readonly signal: AbortSignal }
  /** The limits that have passed one of its calls. */
  readonly passed: WeakSet<object>
  isOver: boolean
}

const attempts = new Ambient<WorkAttempt>()

/** Until this is called, attempts cost nothing. */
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
