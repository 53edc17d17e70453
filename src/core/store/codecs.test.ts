import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { bytesFromText } from '../base/bytes.ts'
import { bytesCodec, jsonCodec, plainCodec, textCodec } from './codecs.ts'

const throughJson = (value: unknown) => jsonCodec.decode(jsonCodec.encode(value))
const read = (text: string) => plainCodec.decode(bytesFromText(text))

describe('JSON', () => {
  test('any plain value comes back as it was', async () => {
    const leaves = [
      fc.string({ unit: 'binary' }),
      fc.double({ noNaN: true, noDefaultInfinity: true }),
      fc.integer(),
      fc.bigInt().filter((value) => !Number.isSafeInteger(Number(value))),
      fc.boolean(),
      fc.constant(null),
    ]
    const { value } = fc.letrec((tie) => ({
      value: fc.oneof(
        { maxDepth: 4 },
        ...leaves,
        fc.array(tie('value'), { maxLength: 5 }),
        fc.dictionary(fc.string(), tie('value'), { maxKeys: 5, noNullPrototype: true }),
      ),
    }))
    await fc.assert(
      fc.property(value, (given) => {
        expect(throughJson(given)).toStrictEqual(given)
      }),
      { seed: 12, numRuns: 300 },
    )
  })

  test.each([
    ['a value beside a long number', { id: 2n ** 63n, '\0': '\0', '\0\0x': ['\0\0', '\0x'] }],
    ['a Date and bytes', { at: [new Date(0)], bytes: Buffer.from('x') }],
    ['a Map and a small bigint', new Map([[1, 5n]])],
    ['a text that looks like one', '392403281596411905'],
    ['numbers at the edge', [2 ** 53 - 1, 2 ** 53, 2 ** 60, -(2 ** 60), Number.MAX_VALUE, 5e-324, -0]],
    ['a property named __proto__', JSON.parse('{"__proto__": {"a": 12345678901234567}}')],
  ])('%s', (_, given) => expect(throughJson(given)).toStrictEqual(given))

  test('a property that is undefined is left out; an instance of a class comes back as a plain object', () => {
    class Point {
      x = 1
    }
    expect(throughJson({ a: undefined, b: new Point() })).toStrictEqual({ b: { x: 1 } })
  })

  test.each([
    ['an object with a form of its own', new URL('http://a.example')],
    ['a gap in a list', [1, undefined, 2]],
    ['a method', { a: () => 1 }],
  ])('%s comes back as JSON gives it', (_, given) =>
    expect(throughJson(given)).toStrictEqual(JSON.parse(JSON.stringify(given))),
  )

  const circle: { list: unknown[] } = { list: [] }
  circle.list.push(circle)
  test.each([
    ['a promise that nobody awaited', { a: Promise.resolve(1) }, 'value.a is "a Promise"'],
    ['an Error', { a: new Error('lost') }, 'value.a is "an Error"'],
    ['NaN', [Number.NaN], 'value[0] is "NaN"'],
    ['a circle', circle, 'value.list[0] is "a circular reference"'],
  ])('%s is refused by its place', (_, given, problem) => {
    expect(() => jsonCodec.encode(given)).toThrow(problem)
    expect(() => jsonCodec.encode(given)).toThrow(expect.objectContaining({ code: 'invalid-argument' }))
  })
})

describe('bytes of other programs', () => {
  test.each([
    ['hello', 'hello'],
    ['20', 20],
    ['007', '007'],
    ['392403281596411905', 392403281596411905n],
    ['{"id": 392403281596411905, "n": 1.5}', { id: 392403281596411905n, n: 1.5 }],
    ['1e400', '1e400'],
    ['{"a": 1, "a": 12345678901234567890}', { a: 12345678901234567890n }],
  ])('%s', (text, value) => expect(read(text)).toStrictEqual(value))
})

test('texts and bytes refuse what they would garble', () => {
  expect(textCodec.encode(5 as never)).toEqual(bytesFromText('5'))
  for (const value of [{}, '\ud800', undefined])
    expect(() => textCodec.encode(value as string)).toThrow('value is')
  for (const value of ['text', [1]])
    expect(() => bytesCodec.encode(value as unknown as Uint8Array)).toThrow('a Uint8Array')
})
