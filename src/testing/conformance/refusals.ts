import { strict as check } from 'node:assert'
import { type AlthingError, type ErrorCode, isAlthingError } from '../../core/contracts/errors.ts'

/** The error of a call that must be refused with the code. */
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

/** As {@link refused}, of a mutating call, which says that nothing was and will be done. */
export async function refusedChange(
  call: Promise<unknown>,
  code: ErrorCode,
  what: string,
): Promise<AlthingError> {
  const error = await refused(call, code, what)
  check.equal(error.outcome, 'none', `expected ${what} to fail with outcome 'none' (${error.code})`)
  return error
}

/** The error of a call; `undefined` when it succeeds. Whatever is thrown must be an `AlthingError`. */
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
