import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { DataReader } from './data-reader.ts'
import { historyLimits } from './parse-history.ts'
import { readHistory } from './read-history.ts'

const records = [
  { process: 0, type: 'invoke', f: 'write', value: 1 },
  { process: 'nemesis', type: 'info', f: 'start', value: null },
  { process: 1, type: 'invoke', f: 'cas', value: [1, 2] },
  { process: 0, type: 'info', f: 'write', value: 'timed-out' },
  { process: 1, type: 'ok', f: 'cas', value: [1, 2] },
  { process: 1, type: 'invoke', f: 'read', value: 9 },
  { process: 2, type: 'invoke', f: 'write', value: 3 },
  { process: 2, type: 'fail', f: 'write', value: 3 },
  { process: 1, type: 'ok', f: 'read', value: null },
]
const edn = (value: unknown) =>
  typeof value === 'string' ? `:${value}` : JSON.stringify(value).replace('null', 'nil').replace(',', ' ')
// The times run backwards: only the order in the file counts.
const maps = records.map(
  (record, i) =>
    `{${Object.entries({ ...record, time: 99 - i })
      .map(([key, value]) => `:${key} ${edn(value)}`)
      .join(', ')}}`,
)
const columns = records.map((record) => Object.values(record).map(edn).join('\t'))
const files = [
  ['jepsen-edn', 'a map a line', maps.join('\n')],
  ['jepsen-edn', 'a vector, with BOM and CRLF', `\uFEFF[${maps.join('\r\n ')}]\r\n`],
  ['jepsen-edn', 'a list with comments', `(${maps.join(' ; } "\n')})`],
  ['jepsen-edn', 'tagged records', maps.map((map) => `#jepsen.history.Op${map}`).join('\n')],
  ['jepsen-json', 'an object a line', records.map((record) => JSON.stringify(record)).join('\n')],
  ['jepsen-json', 'an array', `[${records.map((record) => JSON.stringify(record)).join(',\n')}]`],
  ['jepsen-log', 'an old log', columns.map((line) => `INFO  jepsen.util - ${line}\r\n`).join('')],
  [
    'jepsen-log',
    'a log with times',
    `${columns.map((line) => `2020-01-01 10:00:00,1{GMT}\tINFO\t[jepsen worker 0] jepsen.util: ${line}\n`).join('')}INFO done`,
  ],
  ['jepsen-log', 'history.txt', columns.join('\n')],
] as const

test.each(files)('%s is told by its content and read: %s', (format, _title, text) => {
  const history = readHistory(text)
  expect(history.format).toBe(format)
  expect(history.operations).toMatchObject([
    { process: '0', op: 'write', input: 1, outcome: 'unknown', calledAt: 0, returnedAt: Infinity },
    { process: '1', op: 'cas', input: [1, 2], output: true, outcome: 'ok', calledAt: 1, returnedAt: 3 },
    { process: '1', op: 'read', input: undefined, output: null, outcome: 'ok' },
    { process: '2', op: 'write', outcome: 'fail' },
  ])
  expect(history.operations.map(history.lineOf)).toEqual([1, 3, 6, 7])
})

test('our own format stays ours, whatever its values hold', () => {
  const history = readHistory(
    '{"value":{"type":"ok"},"process":1,"type":"call","op":"write","time":5}\n\n{"process":2,"type":"call","op":"read","time":1}',
  )
  expect(history.format).toBe('althing')
  expect(history.operations.map(history.lineOf)).toEqual([3, 1])
})

test.each([
  [
    '\nprocess,type\n',
    'line 2: the input has "process,type", but a history must be one JSON event a line, Jepsen',
  ],
  [
    `[${maps[0]}\n${maps[2]}`,
    'line 2: the input is not EDN: it ends here, but ] must first close the [ of line 1',
  ],
  [
    '{:process 0\n :type}',
    'line 2: the input is not EDN: it has }, but the last key of the map must have a value',
  ],
  ['{:value "open\n\n', 'line 1: the input is not EDN: it has ", but the string has no closing quote'],
  ['[{"type": invoke}]', 'line 1: the input is not JSON: it has invoke, but a value is expected'],
  [
    `${maps[0]}\n7`,
    'line 2: the input has 7, but an operation must be a map with process, type, f and value',
  ],
  ['\n{:process 0 :type :done :f :read}', 'line 2: field type is "done", but must be "invoke" or "ok" or'],
  [`${columns[0]}\n0 :okay :write 1`, 'line 2: field type is "okay"'],
  [`${columns[0]}\n0 :ok`, 'line 2: field f is null'],
  [`${columns[0]}\n1 :invoke :cas [1`, 'line 2: the input is not EDN: it ends here'],
  [
    '{:process 0 :type :invoke :f :txn :value [[:scan 1]]}',
    'line 1: field value has a wrong step 1; it must be',
  ],
  [
    `${maps[0]}\n${maps[0]}`,
    'line 2: field process: process "0" calls write while its call at line 1 is open',
  ],
  [`{:value ${'['.repeat(100_000)}`, 'line 1: a value is nested deeper than 64 levels'],
  [`{:value ${'#_ #a '.repeat(100_000)}`, 'line 1: a value is nested deeper than 64 levels'],
])('a wrong file is refused with its line (%#)', (text, message) => {
  expect(() => readHistory(text)).toThrow(message)
})

test('a history beyond the limit is refused', () => {
  const limits = { ...historyLimits, eventsMax: 2 }
  expect(() => readHistory(maps.join('\n'), { limits })).toThrow('line 4: more events than the limit of 2')
})

describe('values', () => {
  const first = (text: string, notation: 'EDN' | 'JSON') =>
    new DataReader(text, { notation, depthMax: 64 }).first()

  test.each([
    ['[nil true -1 +2 3N 1.5M 1e3 1/2]', [null, true, -1, 2, 3, 1.5, 1000, '1/2']],
    ['(:a/b sym \\c "x\n\\"\\u00e9")', ['a/b', 'sym', 'c', 'x\n"é']],
    ['{1 #{3 2}, [1] #inst "2020" #_ :gone #_ #_ 1 2}', { '1': [2, 3], '[1]': '2020' }],
    ['[9007199254740992 9007199254740993]', ['9007199254740992', '9007199254740993']],
  ])('EDN %s', (text, value) => {
    expect(first(text, 'EDN')).toEqual(value)
  })

  test('JSON is read as JSON.parse reads it', async () => {
    await fc.assert(
      fc.property(fc.jsonValue({ maxDepth: 4, stringUnit: 'binary' }), (value) => {
        const text = JSON.stringify(value, null, 1)
        // Long integers are kept as texts.
        fc.pre(!/(?<![.\d])\d{16}/.test(text))
        expect(JSON.stringify(first(text, 'JSON'), null, 1)).toBe(text)
      }),
      { numRuns: 500, seed: 5 },
    )
  })
})

test('a damaged file is read, or refused with a line', async () => {
  const piece = fc.oneof(
    fc.constantFrom(...'[](){}"\\;#:\n ', '#_', '#{', ':txn', 'nil'),
    fc.string({ unit: 'binary', maxLength: 3 }),
  )
  const damage = fc.array(fc.tuple(fc.nat(700), fc.nat(12), piece), { minLength: 1, maxLength: 3 })
  await fc.assert(
    fc.property(fc.constantFrom(...files), damage, (file, edits) => {
      let text: string = file[2]
      for (const [at, cut, put] of edits) text = text.slice(0, at) + put + text.slice(at + cut)
      try {
        readHistory(text)
      } catch (error) {
        if (!isAlthingError(error)) throw error
        expect(error.message).toMatch(/^line \d+: /)
      }
    }),
    { numRuns: 3000, seed: 9 },
  )
})
