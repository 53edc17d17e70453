import { gzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { inputFiles } from '../adapters/input-files.ts'
import { checkedFormat, type FileFormat } from './file-format.ts'
import { readRecords } from './file-records.ts'
import type { Reader } from './file-text.ts'
import { splitFiles } from './lines.ts'

/** Each item with its place. */
async function read(given: Uint8Array | string, format: FileFormat = {}, splitBytes = 1e6, pieceBytes = 1e6) {
  const bytes = Buffer.from(given)
  const files: Reader = {
    gunzip: inputFiles([]).gunzip,
    async *read(_, offset) {
      for (let at = offset; at < bytes.length; at += pieceBytes) yield bytes.subarray(at, at + pieceBytes)
    },
  }
  const found: { item: unknown; place: () => Promise<string> | string }[] = []
  for (const range of splitFiles([{ path: 'a', bytes: bytes.length }], splitBytes).flat())
    for await (const batch of readRecords(files, range, checkedFormat(format)))
      found.push(...batch.items.map((item, at) => ({ item, place: () => batch.placeOf(at) })))
  return found
}

const itemsOf = async (...args: Parameters<typeof read>) => (await read(...args)).map(({ item }) => item)
const size = fc.integer({ min: 1, max: 40 })
const lineEnd = fc.constantFrom('\n', '\r\n', '\r')
const csv = { format: 'csv' } as const

describe('lines', () => {
  test.each<[string, (text: string) => Buffer]>([
    ['UTF-8', (text) => Buffer.from(text)],
    ['UTF-8 with a mark', (text) => Buffer.from(`\uFEFF${text}`)],
    ['UTF-16 LE', (text) => Buffer.from(`\uFEFF${text}`, 'utf16le')],
    ['UTF-16 BE', (text) => Buffer.from(`\uFEFF${text}`, 'utf16le').swap16()],
    ['gzip of two members', (text) => Buffer.concat([gzipSync('\uFEFF'), gzipSync(text)])],
  ])('each line of a file in %s is read once, wherever the file is split', async (name, encode) => {
    const unit = fc.constantFrom('a', ' ', 'ü', '上', '😀', '\uFFFD')
    const lines = fc.array(fc.string({ unit }), { minLength: 1 })
    const property = fc.property(lines, lineEnd, fc.boolean(), size, size, async (...drawn) => {
      const [given, end, isEnded, split, piece] = drawn
      const text = given.join(end) + (isEnded || given.at(-1) === '' ? end : '')
      const found = await read(encode(text), {}, split, piece)
      expect(found.map(({ item }) => item)).toEqual(given)
      expect(await found.at(-1)?.place()).toBe(`a, line ${given.length}`)
    })
    await fc.assert(property, { numRuns: name.startsWith('gzip') ? 20 : 150 })
  })

  test('a CRLF among lines that end in CR is one line end', async () => {
    const text = `${'x'.repeat(4_090)}\ra\rb\rc\rd\r\ne\r\n\r\nf`
    for (const split of [4_096, 4_097, 4_098, 4_099, 4_100, 4_102, 4_104])
      expect((await itemsOf(text, {}, split)).slice(1)).toEqual(['a', 'b', 'c', 'd', 'e', '', 'f'])
  })

  test.each<FileFormat>([
    {},
    { invalidBytes: 'replace' },
    { encoding: 'gbk' },
    { format: 'jsonl' },
    { ...csv, multiline: false },
  ])('any bytes give the same items or a refusal, split or not: %j', async (format) => {
    const byte = fc.oneof(
      { weight: 40, arbitrary: fc.constantFrom(...Buffer.from('\n\n\r,,;"11 ')) },
      fc.nat(255),
    )
    const outcome = (...args: Parameters<typeof read>) =>
      itemsOf(...args).catch((error: { code?: string }) =>
        error.code === 'invalid-argument' ? 'refused' : Promise.reject(error),
      )
    const property = fc.property(fc.array(byte, { size: 'small' }), size, size, async (...drawn) => {
      const bytes = Uint8Array.from(drawn[0])
      expect(await outcome(bytes, format, drawn[1], drawn[2])).toEqual(await outcome(bytes, format))
    })
    await fc.assert(property, { numRuns: 300 })
  })

  test('replaces bad bytes if it is told to', async () => {
    const bytes = Buffer.from('M\xfcller\nb\xe4', 'latin1')
    expect(await itemsOf(bytes, { invalidBytes: 'replace' })).toEqual(['M\uFFFDller', 'b\uFFFD'])
  })

  test.each([
    ['windows-1252', '4dfc6c6c65720a80', ['Müller', '€']],
    ['GBK', 'b1b1bea90ab9e3d6dd', ['北京', '广州']],
    ['shift_jis', '955c0a835c', ['表', 'ソ']],
    ['windows-1252', 'efbbbfc3bc', ['ü']],
  ])('reads %s: %s', async (encoding, hex, lines) => {
    expect(await itemsOf(Buffer.from(hex, 'hex'), { encoding }, 3, 1)).toEqual(lines)
  })
})

describe('tables', () => {
  test('any cells come back as they were written', async () => {
    const cell = fc.string({ unit: fc.constantFrom('a', 'ü', ' ', '"', ',', ';', '\t', '\n') })
    const rows = fc.array(fc.tuple(cell, cell))
    const delimiter = fc.constantFrom(',', ';', '\t', '|')
    const property = fc.property(rows, delimiter, lineEnd, size, size, async (...drawn) => {
      const [given, between, end, split, piece] = drawn
      const quoted = (text: string) =>
        /["\n]/.test(text) || text.includes(between) ? `"${text.replaceAll('"', '""')}"` : text
      const lines = [['id', 'a', 'b'], ...given.map((cells, id) => [String(id), ...cells])].map((cells) =>
        cells.map(quoted).join(between),
      )
      const found = await read(`\uFEFF${lines.join(end)}`, csv, split, piece)
      expect(found.map(({ item }) => item)).toEqual(given.map(([a, b], id) => ({ id: String(id), a, b })))
      const above = lines.slice(0, -1).join('\n').split('\n').length
      if (given.length > 0) expect(await found.at(-1)?.place()).toBe(`a, line ${above + 1}`)
    })
    await fc.assert(property, { numRuns: 200 })
  })

  const [one, two] = [
    { a: '1', b: '2,5' },
    { a: '3', b: '' },
  ]
  test.each<[string, string, FileFormat, unknown[]]>([
    ['decimal commas', 'a;b\n1;2,5\n3;', csv, [one, two]],
    ["Excel's sep line", 'sep=;\na;b\n1;2,5\n3;\n', csv, [one, two]],
    ['empty rows and columns', '\n;;\n a ;b;\n1;2,5;\n;;\n\n3;;;\n', csv, [one, two]],
    ['spaces behind the commas', 'a, b\n1, "2,5"\n3, \n', csv, [one, two]],
    ['a title', 'Sales, "Q1\n\na;b\n1;2,5\n3;\n', { ...csv, skipLines: 1 }, [one, two]],
    ['no header', '1,2\n3\n', { ...csv, header: false }, [['1', '2'], ['3']]],
    ['one column', 'a\n1\n"2,5"\n', csv, [{ a: '1' }, { a: '2,5' }]],
    ['an index column', ',a\n0,x\n', csv, [{ '': '0', a: 'x' }]],
    ['a column __proto__', '__proto__\nx', csv, [JSON.parse('{"__proto__":"x"}')]],
    ['TSV with bare quotes', 'a\tb\n"x\t5"\n', { format: 'tsv', quote: false }, [{ a: '"x', b: '5"' }]],
    ['JSON Lines', '{"a":1}\r\n\n9007199254740993\n', { format: 'jsonl' }, [{ a: 1 }, 9007199254740993n]],
  ])('reads %s, in one task and in many', async (_, text, format, items) => {
    expect(await itemsOf(text, format)).toEqual(items)
    const flat = format.format === 'jsonl' ? format : { ...format, multiline: false }
    expect(await itemsOf(text, flat, 2, 3)).toEqual(items)
  })
})

test.each<[string, Uint8Array | string, FileFormat]>([
  ['a, line 3: the file is not valid utf-8', Buffer.from('a\r\nb\nM\xfcller\nc', 'latin1'), {}],
  ['a, line 2: the file is not valid utf-8', gzipSync(Buffer.from('a\r\xffnot', 'latin1')), {}],
  ['a, line 2: the file ends in the middle of a', Buffer.from('a\n上').subarray(0, -1), {}],
  ['a, line 2: the file is not valid utf-16le', Buffer.from('\uFEFF上\n\ud800a', 'utf16le'), {}],
  ['a, line 2: the file is not valid gbk', Buffer.from('b1b10ab120', 'hex'), { encoding: 'gbk' }],
  ['a is a damaged gzip file', gzipSync('a\nb\n').subarray(0, -3), {}],
  ['a is a ZIP archive or a workbook', 'PK\x03\x04', csv],
  ['a, line 3: the line is not one complete JSON value', '1\n\n{"id":\n', { format: 'jsonl' }],
  ['a, line 4: the row ends before the column "b"', 'a,b\n"1\n",2\n3\n', csv],
  ['a, line 2: cell 3 has no name', 'a,b\n1,2,5\n', csv],
  ['a, line 2: cell 2 has no name in the header. If there are title', 'Sales,,\na,b,c\n', csv],
  ['a, line 1: the header row has one cell, but the rows below have ";"', 'Sales\na;b\n1;2\n', csv],
  ['a, line 1: cannot detect the delimiter, which could be "," or ";"', 'a;b, EUR\n1;2,5\n', csv],
  ['a, line 1: the header row has the column "a" twice', 'a,a\n1,2\n', csv],
  ['a, line 3: a quote is not closed', 'a,b\n1,2\n3,"4\n5,6\n', csv],
  ['a, line 2: a quoted cell has text after', 'a,b\n"1"x,2\n', csv],
  ['a, line 2: a quote is not closed. If cells have', 'a,b\n1,"2\n3"\n', { ...csv, multiline: false }],
  ['format is "xlsx"', '', { format: 'xlsx' as never }],
  ['encoding is "ansi"', '', { encoding: 'ansi' }],
  ['delimiter is ";"', '', { delimiter: ';' }],
  ['delimiter is ""', '', { ...csv, delimiter: '' }],
])('refuses with "%s"', async (message, bytes, format) => {
  const reading = async (split: number, piece: number) => read(bytes, checkedFormat(format), split, piece)
  await expect(reading(1e6, 1e6)).rejects.toThrow(message)
  await expect(reading(2, 3)).rejects.toThrow(message)
})
