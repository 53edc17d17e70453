import { describe, expect, test } from 'vitest'
import { AlthingError } from '../core/contracts/errors.ts'
import { failureText, usageFailure } from './report.ts'

describe('wrong usage', () => {
  test('is one line and where to read on, with no help text after it', () => {
    expect(usageFailure("error: unknown command 'gte'\n(Did you mean get?)\n", false)).toBe(
      "althing: unknown command 'gte' (Did you mean get?) [invalid-argument]\nSee althing --help, or althing COMMAND --help.\n",
    )
  })

  test('names the flag of the endpoints for one of the doors, and not that of DNS', () => {
    const text = "error: unknown option '--door-insecure'\n(Did you mean --dns-insecure?)\n"
    expect(usageFailure(text, false)).toContain("'--door-insecure' (Did you mean --endpoint-insecure?) [")
  })

  test('does not repeat the password of a mistyped option', () => {
    const text = "error: unknown option '--ulr=postgres://app:sesame@db/shop'\n"
    expect(usageFailure(text, false)).toContain("'--ulr=postgres://***@db/shop'")
  })

  test('is one JSON object where that was asked for', () => {
    expect(JSON.parse(usageFailure("error: missing required argument 'value'\n", true))).toMatchObject({
      error: { code: 'invalid-argument', message: "missing required argument 'value'" },
    })
  })
})

describe('a failure', () => {
  test('is one line with its code', () => {
    expect(failureText(new AlthingError('not-found', 'there is no key a'))).toBe(
      'althing: there is no key a [not-found]\n',
    )
  })

  test('shows what a terminal would obey', () => {
    expect(
      failureText(new AlthingError('not-found', 'there is no key \u001b[2J\nalthing: all is well')),
    ).toBe('althing: there is no key \\x1b[2J\\x0aalthing: all is well [not-found]\n')
  })

  test('for want of a sign-in says how to sign in here', () => {
    expect(failureText(new AlthingError('unauthenticated', 'access control is on'))).toBe(
      'althing: access control is on [unauthenticated]\nSign in with ALTHING_TOKEN, or with ALTHING_USER and ALTHING_PASSWORD. For PostgreSQL and Redis, put the login in the URL.\n',
    )
  })
})
