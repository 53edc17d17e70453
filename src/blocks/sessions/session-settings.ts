import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { checkFunction, invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { leaseTtlMs } from '../../core/block/names.ts'
import type { SessionsOptions } from './session-types.ts'

const sessionDefaults = {
  durable: false,
  keepFor: '2m',
  maxPending: 1_000,
  maxSessions: 100_000,
} as const

export interface SessionSettings {
  readonly isDurable: boolean
  readonly keepMs: number
  readonly maxPending: number
  readonly maxSessions: number
}

/** Validates the options of `sessions.open()`, and fills in the defaults. */
export function sessionSettings<State>(options: SessionsOptions<State>): SessionSettings {
  assertKnownOptions(options, [...Object.keys(sessionDefaults), 'state', 'receive', 'arrive'])
  const { state, receive, arrive } = options
  const given = withDefaults(sessionDefaults, options)
  for (const [field, value] of Object.entries({ state, receive }))
    if (typeof value !== 'function') throw invalidArgument(field, value, 'a function')
  if (arrive !== undefined) checkFunction('arrive', arrive)
  if (typeof given.durable !== 'boolean') throw invalidArgument('durable', given.durable, 'true or false')
  return {
    isDurable: given.durable,
    keepMs: leaseTtlMs('keepFor', given.keepFor),
    maxPending: wholeNumber('maxPending', given.maxPending, 1, 100_000),
    maxSessions: wholeNumber('maxSessions', given.maxSessions, 1, 1_000_000),
  }
}
