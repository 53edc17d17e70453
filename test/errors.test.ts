import { describe, expect, test } from 'vitest'
import {
  AlthingError,
  type ErrorCode,
  errorCodes,
  errorFromJson,
  isAlthingError,
} from '../src/core/contracts/errors.ts'
import { readText } from './architecture/source-tree.ts'

const codes = Object.keys(errorCodes) as ErrorCode[]
const page = readText('docs/reference/errors.md')

describe('error codes', () => {
  test('the page names the codes that may be tried again, as the table of codes does', () => {
    const stated = /^- `retryable` .*: (.*)\.$/m.exec(page)?.[1]?.replaceAll('`', '').split(', ')
    expect(stated?.toSorted()).toEqual(codes.filter((code) => errorCodes[code].retryable).toSorted())
  })

  test('an error keeps code, outcome, details and retryable when it crosses a process', () => {
    for (const code of codes) {
      const error = new AlthingError(code, `about ${code}`, { outcome: 'unknown', details: { limit: 3 } })
      const copy = errorFromJson(JSON.parse(JSON.stringify(error)))
      expect(isAlthingError(copy, code)).toBe(true)
      expect({ ...copy.toJSON() }).toEqual({ ...error.toJSON() })
    }
  })
})
