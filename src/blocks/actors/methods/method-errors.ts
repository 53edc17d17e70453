// The errors that a host gives to actors' methods and their callers.
import { type AlthingError, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { shownMethod } from '../actor-parts.ts'

export function missingMethod(method: string): AlthingError {
  return refusal(
    'not-found',
    `the actor's host has no method '${shownMethod(method)}'; deploy it to the hosts first`,
  )
}

/** Matches the message's text, which must therefore stay the same across releases. */
export function isMissingMethod(error: unknown): boolean {
  return isAlthingError(error, 'not-found') && error.message.includes('host has no method')
}

export function cancellation(id: string, method: string): AlthingError {
  const message = `the method '${shownMethod(method)}' of the actor '${id}' was cancelled`
  return refusal('aborted', message, { isCancelled: true })
}

export function isCancellation(error: unknown): boolean {
  return isAlthingError(error, 'aborted') && error.details?.['isCancelled'] === true
}

/** For an error that a method throws by itself: the cancellation of an actor that it called is not its own. */
export function ordinaryFailure(error: unknown): unknown {
  return isCancellation(error) ? refusal('aborted', (error as Error).message) : error
}

export function methodTimeout(id: string, method: string, methodTimeoutMs: number): AlthingError {
  const message = `'${shownMethod(method)}' of the actor '${id}' did not end within ${methodTimeoutMs} ms; to allow more, raise the actor type's 'timeout'`
  return refusal('timeout', message, { methodTimeoutMs })
}

export function newerState(id: string, stored: number, own: number): AlthingError {
  return refusal(
    'conflict',
    `the state of the actor '${id}' has version ${stored}, but its host has version ${own}; deploy the newer code again`,
  )
}

export function lostChanges(id: string, why: string): AlthingError {
  return refusal('lost', `this method's changes to the actor '${id}' are discarded: ${why}`)
}

/** Uses the code `timeout`, since a timeout would otherwise end the call. */
export function callCycle(cycle: readonly string[]): AlthingError {
  const message = `actors await each other in a cycle: ${[cycle.at(-1), ...cycle].join(' -> ')}; break it with self.tell, or with a method in 'readOnly'`
  return refusal('timeout', message, { cycle })
}
