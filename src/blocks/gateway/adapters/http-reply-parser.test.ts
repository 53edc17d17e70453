import { describe, expect, test } from 'vitest'
import { compareReadings, replySeeds } from '../../../../test/fuzz/targets/reply-target.ts'
import { type ReplyListener, ReplyParser } from './http-reply-parser.ts'

/** What a parser tells, as text. */
function readingOf(
  parts: readonly string[],
  method = 'GET',
): { told: string[]; parser: ReplyParser; used: number } {
  const told: string[] = []
  const listener: ReplyListener = {
    informed: ({ statusCode }) => told.push(`informed ${statusCode}`),
    switched: ({ statusCode }) => told.push(`switched ${statusCode}`),
    replied: ({ statusCode, rawHeaders }) => told.push(`replied ${statusCode} ${rawHeaders.join('|')}`),
    body: (bytes, isLast) => told.push(`body ${bytes.toString('latin1')}${isLast ? ', last' : ''}`),
    completed: (trailers) => told.push(`completed ${trailers.join('|')}`),
  }
  const parser = new ReplyParser(1_000)
  parser.begin(method, listener)
  let used = 0
  for (const part of parts) used += parser.read(Buffer.from(part, 'latin1'))
  return { told, parser, used }
}

describe('a reply', () => {
  test('is read the same as by the parser of Node.js, whatever parts it comes in', () => {
    for (const seed of replySeeds)
      for (let variant = 0; variant < 256; variant++)
        expect(compareReadings(Buffer.from(seed, 'latin1'), variant)).toMatch(/^accepted/)
  })

  test('ends where its length says: what follows belongs to nobody', () => {
    const { told, parser, used } = readingOf([
      'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nokHTTP/1.1 200 OK',
    ])
    expect(told).toEqual(['replied 200 Content-Length|2', 'body ok, last', 'completed '])
    expect([parser.isOver, used]).toEqual([true, 40])
  })

  test('without a length ends with the connection, and only there', () => {
    const { told, parser } = readingOf(['HTTP/1.1 200 OK\r\n\r\n', 'a', 'b'])
    expect(parser.isOver).toBe(false)
    expect(parser.end()).toBe(true)
    expect([told.at(-1), parser.persists]).toEqual(['completed ', false])
    expect(readingOf(['HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\na']).parser.end()).toBe(false)
  })

  test.each([
    ['Keep-Alive: timeout=3', true, 3_000],
    ['Connection: Close', false, Number.POSITIVE_INFINITY],
    ['Connection: x, close ', false, Number.POSITIVE_INFINITY],
    ['X: 1', true, Number.POSITIVE_INFINITY],
  ])('with %s keeps its connection: %s', (field, persists, maxIdleMs) => {
    const { parser } = readingOf([`HTTP/1.1 200 OK\r\nContent-Length: 0\r\n${field}\r\n\r\n`])
    expect([parser.persists, parser.maxIdleMs]).toEqual([persists, maxIdleMs])
  })
})

describe('a parser refuses', () => {
  const head = 'HTTP/1.1 200 OK\r\n'
  const chunked = `${head}Transfer-Encoding: chunked\r\n\r\n`
  test.each([
    ['what is no HTTP, at once', 'SSH-2'],
    ['a line without CR, at once', `${head}X: 1\nY`],
    ['a folded field', `${head}X: 1\r\n 2\r\n\r\n`],
    ['a field without a name', `${head}: 1\r\n\r\n`],
    ['a line without a colon', `${head}X\r\nY: 1\r\n\r\n`],
    ['a zero byte', `${head}X: \0\r\n\r\n`],
    ['a signed length', `${head}Content-Length: +1\r\n\r\n`],
    ['a list of lengths', `${head}Content-Length: 1, 1\r\n\r\n`],
    ['a length twice', `${head}Content-Length: 1\r\nContent-Length: 1\r\n\r\n`],
    ['a size with a blank', `${chunked}1 \r\n`],
    ['a size with a sign', `${chunked}-1\r\n`],
    ['a size beyond all numbers', `${chunked}fffffffffffffffff\r\n`],
    ['a chunk longer than it says', `${chunked}1\r\nab\r\n`],
    ['a chunk line without CR', `${chunked}1\n`],
    ['an endless size', `${chunked}1;${'x'.repeat(20_000)}`],
    ['a length after the body', `${chunked}0\r\nContent-Length: 1\r\n\r\n`],
    ['endless trailers', `${chunked}0\r\n${'X: 1\r\n'.repeat(200)}`],
    ['an endless head', `${head}X: ${'x'.repeat(1_000)}`],
    ['a head over the bound', `${head}X: ${'x'.repeat(1_000)}\r\n\r\n`],
  ])('%s', (_what, text) => {
    expect(() => readingOf([text])).toThrow(/response/)
    expect(() => readingOf([...text])).toThrow(/response/)
  })
})
