import fc from 'fast-check'
import { expect, test } from 'vitest'
import type { InputFiles } from '../workers/machine.ts'
import { readLines, splitFiles } from './lines.ts'

async function linesOf(bytes: Uint8Array, splitBytes: number, pieceBytes: number) {
  const files: InputFiles = {
    list: async (path) => [{ path, bytes: bytes.length }],
    async *read(_, offset) {
      for (let at = offset; at < bytes.length; at += pieceBytes) yield bytes.subarray(at, at + pieceBytes)
    },
  }
  const lines: string[] = []
  for (const range of splitFiles(await files.list('a.txt'), splitBytes).flat())
    for await (const batch of readLines(files, range)) lines.push(...batch)
  return lines
}

const size = fc.integer({ min: 1, max: 40 })

test.each<[string, (text: string) => Buffer]>([
  ['UTF-8', (text) => Buffer.from(text)],
  ['UTF-8 with a mark', (text) => Buffer.from(`\uFEFF${text}`)],
  ['UTF-16 LE', (text) => Buffer.from(`\uFEFF${text}`, 'utf16le')],
  ['UTF-16 BE', (text) => Buffer.from(`\uFEFF${text}`, 'utf16le').swap16()],
])('each line of a file in %s is read once, wherever the file is split', async (_, encode) => {
  const lines = fc.array(fc.string({ unit: fc.constantFrom('a', ' ', 'ü', '上', '😀') }), { minLength: 1 })
  const property = fc.asyncProperty(
    lines,
    fc.constantFrom('\n', '\r\n'),
    fc.boolean(),
    size,
    size,
    async (given, end, isEnded, split, piece) => {
      const text = given.join(end) + (isEnded || given.at(-1) === '' ? end : '')
      expect(await linesOf(encode(text), split, piece)).toEqual(given)
    },
  )
  await fc.assert(property, { numRuns: 300 })
})

test('any bytes give the same lines, split or not', async () => {
  const bytes = fc.array(
    fc.oneof(fc.constantFrom(0, 10, 13, 0xff, 0xfe), fc.integer({ min: 32, max: 255 })),
    { size: 'medium' },
  )
  const property = fc.asyncProperty(bytes, size, size, async (given, split, piece) => {
    expect(await linesOf(Uint8Array.from(given), split, piece)).toEqual(
      await linesOf(Uint8Array.from(given), 1e6, 1e6),
    )
  })
  await fc.assert(property, { numRuns: 300 })
})

test('a gzip file is refused by name', async () => {
  await expect(linesOf(Uint8Array.of(0x1f, 0x8b, 8), 10, 10)).rejects.toThrow('unpack this gzip file')
})
