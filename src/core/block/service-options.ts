import { assertKnownOptions } from '../contracts/known-options.ts'

/**
 * Throws `invalid-argument` for an unknown setting of a service. Objects and functions pass, because programs give
 * one set of parts to all their services.
 */
export function assertServiceOptions(options: object, known: readonly string[]): void {
  const settings = Object.entries(options).filter(
    ([, value]) => !['object', 'function'].includes(typeof value),
  )
  assertKnownOptions(Object.fromEntries(settings), [
    'store',
    'world',
    'keeper',
    'accept',
    'program',
    ...known,
  ])
}
