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

/** The text under each heading of a code. */
function sections(): Map<string, string> {
  const parts = page.split(/^## /m).slice(1)
  return new Map(
    parts.map((part) => {
      const [heading = '', ...body] = part.split('\n')
      return [heading.replaceAll('`', '').trim(), body.join('\n').trim()]
    }),
  )
}

describe('error codes', () => {
  test('docs/reference/errors.md has a section for every code, and for nothing else', () => {
    expect([...sections().keys()].toSorted()).toEqual([...codes].toSorted())
  })

  test('the page names the codes that may be tried again, as the table of codes does', () => {
    const stated = /^\| `retryable` \|.*: (.*) \|$/m.exec(page)?.[1]?.replaceAll('`', '').split(', ')
    expect(stated?.toSorted()).toEqual(codes.filter((code) => errorCodes[code].retryable).toSorted())
  })

  test('each section says what happened, and then what to do', () => {
    for (const [code, text] of sections()) expect(text, code).toMatch(/^.{20,}\n\n.{20,}$/)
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
