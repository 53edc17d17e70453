// Keeps failed steps from ending the process. A step can fail inside an async helper that the workflow awaits only
// later. Node.js would exit for that unhandled rejection, and so would every worker that replays the run.
import type { World } from '../../../core/contracts/world.ts'

/** Marks errors that the user's code holds, and that must get no visible property. */
const failures = new WeakSet<object>()
/** Other unhandled rejections, which our listener has kept from Node.js's default handling. They are raised again. */
const foreignRejections: Error[] = []
let toleratedTurns = 0

export function isStepFailure(reason: unknown): boolean {
  return failures.has(reason as object) || failures.has((reason as Error)?.cause as object)
}

function onUnhandled(reason: Error): void {
  if (!isStepFailure(reason) && process.listenerCount('unhandledRejection') === 1)
    foreignRejections.push(reason)
  if (foreignRejections.length === 1) process.nextTick(raiseForeignRejections)
}

function raiseForeignRejections(): void {
  process.off('unhandledRejection', onUnhandled)
  for (const reason of foreignRejections.splice(0)) void Promise.reject(reason)
}

/** Marks the error that a workflow gets for a failed step, and its cause. */
export function markFailure(error: Error): void {
  failures.add(error)
  if (error.cause instanceof Error) failures.add(error.cause)
}

/** For this turn of the event loop, marked errors do not end the process. */
export function tolerateFailures({ timers, isSimulated }: World): void {
  if (isSimulated === true) return
  toleratedTurns += 1
  process.off('unhandledRejection', onUnhandled).on('unhandledRejection', onUnhandled)
  timers.immediate(() => {
    if (--toleratedTurns === 0) process.off('unhandledRejection', onUnhandled)
  })
}
