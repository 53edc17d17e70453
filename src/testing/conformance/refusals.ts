import { strict as check } from 'node:assert'
import { type AlthingError, type ErrorCode, isAlthingError } from '../../core/contracts/errors.ts'

/** Checks that the call is refused with this code, and returns the error. */
export async function refused(call: Promise<unknown>, code: ErrorCode, what: string): Promise<AlthingError> {
  const error = await failureOf(call)
  check.ok(error !== undefined, `expected ${what} to fail with ${code}, but it succeeded`)
  check.equal(
    error.code,
    code,
    `expected ${what} to fail with ${code}, but it failed with ${error.code}: ${error.message}`,
  )
  return error
}

/** Like {@link refused}, for a write. Its error must also say that it had no effect. */
export async function refusedChange(
  call: Promise<unknown>,
  code: ErrorCode,
  what: string,
): Promise<AlthingError> {
  const error = await refused(call, code, what)
  check.equal(error.outcome, 'none', `expected ${what} to fail with outcome 'none' (${error.code})`)
  return error
}

function changeRefusedWith(code: ErrorCode) {
  return (call: Promise<unknown>, what: string) => refusedChange(call, code, what)
}

/** Each of these checks that a write is refused with its code, and has no effect. */
export const invalidChange = changeRefusedWith('invalid-argument')
export const oversizedChange = changeRefusedWith('too-large')
export const staleChange = changeRefusedWith('stale-token')
export const conflictingChange = changeRefusedWith('conflict')
export const notFoundChange = changeRefusedWith('not-found')
export const futureChange = changeRefusedWith('future-revision')

function readRefusedWith(code: ErrorCode) {
  return (call: Promise<unknown>, what: string) => refused(call, code, what)
}

/** Each of these checks that a read is refused with its code. */
export const invalidRead = readRefusedWith('invalid-argument')
export const notFoundRead = readRefusedWith('not-found')
export const compactedRead = readRefusedWith('compacted')

/** Resolves with the call's error, or `undefined` if it succeeds. The error must be an `AlthingError`. */
export async function failureOf(call: Promise<unknown>): Promise<AlthingError | undefined> {
  try {
    await call
    return undefined
  } catch (error) {
    check.ok(
      isAlthingError(error),
      `expected the call to reject with an AlthingError, but got ${String(error)}`,
    )
    return error
  }
}
