import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { jsonMistake } from './json-mistake.ts'

test.each([
  ['{"max": 5,}', 'line 1, column 11 has "}", but a name in "quotes" was expected'],
  ['{\r\n "then": [\r\n  {"op": 1},\r\n ]\r\n}', 'line 4, column 2 has "]", but a value was expected'],
  ['{max: 5}', 'line 1, column 2 has "max: 5}", but a name in "quotes" or } was expected'],
  ["{'max': 5}", `line 1, column 2 has "'max': 5}", but a name in "quotes" or } was expected`],
  ['{"a" 5}', 'line 1, column 6 has "5}", but a colon was expected'],
  ['[1 2]', 'line 1, column 4 has "2]", but a comma or ] was expected'],
  ['[1,5', 'line 1, column 5 is the end of the input, but a comma or ] was expected'],
  ['', 'line 1, column 1 is the end of the input, but a value was expected'],
  ['{} x', 'line 1, column 4 has "x", but nothing more was expected'],
  ['[01]', 'line 1, column 2 has "01]", but a value or ] was expected'],
  ['{"a": "b\nc"}', 'line 1, column 7 has "\\"b", but a value was expected'],
  ['[True]', 'line 1, column 2 has "True]", but a value or ] was expected'],
])('%j: where the mistake is, and what belongs there', (text, message) => {
  expect(() => JSON.parse(text) as unknown).toThrow()
  expect(jsonMistake(text)).toBe(message)
})

test('a text is JSON up to the mistake that is told, and not beyond', async () => {
  const broken = fc
    .tuple(fc.json(), fc.nat(), fc.constantFrom(',', '}', ']', '"', ':', 'x', '\\', '\n', '1', ''))
    .map(
      ([json, at, put]) =>
        json.slice(0, at % (json.length + 1)) + put + json.slice((at % (json.length + 1)) + 1),
    )
  await fc.assert(
    fc.property(broken, (text) => {
      const isRefused = (() => {
        try {
          JSON.parse(text)
          return false
        } catch {
          return true
        }
      })()
      const isToldAsWhole = / is the end of the input, but nothing more/.test(jsonMistake(text))
      expect(isToldAsWhole).toBe(!isRefused)
    }),
    { numRuns: 2_000 },
  )
})
