import fc from 'fast-check'
import { expect, test } from 'vitest'
import { jsonMistake } from './json-mistake.ts'

test.each([
  ['{"max": 5,}', 'line 1, column 11 has "}", but a name in "quotes" must stand there'],
  ['{\r\n "then": [\r\n  {"op": 1},\r\n ]\r\n}', 'line 4, column 2 has "]", but a value must stand there'],
  ['{max: 5}', 'line 1, column 2 has "max: 5}", but a name in "quotes" or } must stand there'],
  ["{'max': 5}", `line 1, column 2 has "'max': 5}", but a name in "quotes" or } must stand there`],
  ['{"a" 5}', 'line 1, column 6 has "5}", but a colon must stand there'],
  ['[1 2]', 'line 1, column 4 has "2]", but a comma or ] must stand there'],
  ['[1,5', 'line 1, column 5 is the end, but a comma or ] must stand there'],
  ['', 'line 1, column 1 is the end, but a value must stand there'],
  ['{} x', 'line 1, column 4 has "x", but nothing more may stand there'],
  ['[01]', 'line 1, column 2 has "01]", but a value or ] must stand there'],
  ['{"a": "b\nc"}', 'line 1, column 7 has "\\"b", but a value must stand there'],
  ['[True]', 'line 1, column 2 has "True]", but a value or ] must stand there'],
])('%j: where the mistake is, and what belongs there', (text, message) => {
  expect(() => JSON.parse(text) as unknown).toThrow()
  expect(jsonMistake(text)).toBe(message)
})

test('a text is JSON up to the mistake that is told, and not beyond', () => {
  const broken = fc
    .tuple(fc.json(), fc.nat(), fc.constantFrom(',', '}', ']', '"', ':', 'x', '\\', '\n', '1', ''))
    .map(
      ([json, at, put]) =>
        json.slice(0, at % (json.length + 1)) + put + json.slice((at % (json.length + 1)) + 1),
    )
  fc.assert(
    fc.property(broken, (text) => {
      const isRefused = (() => {
        try {
          JSON.parse(text)
          return false
        } catch {
          return true
        }
      })()
      const isToldAsWhole = / is the end, but nothing more/.test(jsonMistake(text))
      expect(isToldAsWhole).toBe(!isRefused)
    }),
    { numRuns: 2_000 },
  )
})
