import * as fc from 'fast-check'
import Papa from 'papaparse'
import { expect, test } from 'vitest'
import { splitRows } from './row-splitter.ts'
import { Table } from './table.ts'

function rowsOf(lines: readonly string[], sampled = lines.length): unknown[] {
  return new Table({ format: 'csv', header: false }, lines.slice(0, sampled)).rows(lines, 0).items
}

test('splits any text as Papa Parse does, unless a space precedes a quote', async () => {
  const texts = fc.string({ unit: fc.constantFrom('a', ' ', '"', '"', ',', '\n'), maxLength: 30 })
  const property = fc.property(texts, (text) => {
    fc.pre(!text.includes(' "'))
    const parser = new Papa.Parser({ delimiter: ',', newline: '\n' })
    const { data, errors } = parser.parse(`${text}\n`, 0, true) as Papa.ParseResult<string[]>
    expect(splitRows({ delimiter: ',', quote: '"', space: 'data' }, text.split('\n'))).toEqual({
      rows: data.slice(0, errors[0]?.row),
      isMalformed: errors.length > 0,
    })
  })
  await fc.assert(property, { numRuns: 5_000 })
})

test('cells stay in their columns whichever spaces are missing, within the sample or after it', async () => {
  const cell = fc.constantFrom('Bob', '', 'late, again', '1,5', 'say "hi", twice', 'two,\nlines')
  const gap = fc.constantFrom(',', ', ')
  const typed = (text: string) => (text.includes(',') ? `"${text.replaceAll('"', '""')}"` : text)
  const property = fc.property(fc.array(fc.tuple(gap, cell, gap, cell)), fc.boolean(), (rows, isSampled) => {
    const lines = rows.flatMap(([one, b, two, c]) => `x${one}${typed(b)}${two}${typed(c)}`.split('\n'))
    const [, ...found] = rowsOf(['a, b, c', ...lines], isSampled ? undefined : 1)
    expect(found).toEqual(rows.map(([, b, , c]) => ['x', b, c]))
  })
  await fc.assert(property, { numRuns: 500 })
})

test.each([
  ['a, b', 'tea, 1,000', ['tea', '1,000']],
  ['a,b', 'tea, "hot, black"', ['tea', 'hot, black']],
  ['a,b', 'tea, "hot"', ['tea', ' "hot"']],
  ['"a, b","c"', 'tea, hot', ['tea', ' hot']],
])('below %s, reads %s', (head, line, cells) => {
  expect(rowsOf([head, line])[1]).toEqual(cells)
})

// Reading the open row again for each batch would take hours.
test('refuses an unclosed quote after 400,000 batches', () => {
  const table = new Table({ format: 'csv' }, ['a,b'])
  table.rows(['1,"2'], 1)
  expect(() => {
    for (let line = 2; line < 500_000; line++) table.rows([`${'x'.repeat(37)},""`], line)
  }).toThrow(expect.objectContaining({ line: 1, message: 'a quote is not closed' }))
})
