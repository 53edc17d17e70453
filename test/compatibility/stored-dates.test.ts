import { expect, test } from 'vitest'
import { exactJson, parseExactJson } from '../../src/core/base/exact-json.ts'

/** A value as 0.4.0 stores it with `keepDates`, in jobs, workflows and actors. Never change it. */
const stored =
  '{"at":["1970-01-01T00:00:00.001Z"\t,"+275760-09-13T00:00:00.000Z"\t],"text":"1970-01-01T00:00:00.001Z"}'
const value = { at: [new Date(1), new Date(8.64e15)], text: new Date(1).toISOString() }

test('kept dates keep their form, which is plain JSON to earlier releases', () => {
  expect(parseExactJson(stored)).toEqual(value)
  expect(exactJson(value, 'dated')).toBe(stored)
  expect(JSON.stringify(JSON.parse(stored))).toBe(JSON.stringify(value))
})
