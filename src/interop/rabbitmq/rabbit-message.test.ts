import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { BridgedMessage } from '../../blocks/queues/bridges/bridge-end.ts'
import { fromRabbit, type RabbitProperties, toRabbit } from './rabbit-message.ts'

const noId = (): string => 'new'
const received = (content: Buffer, properties: RabbitProperties = {}): BridgedMessage =>
  fromRabbit({ content, properties, fields: { exchange: '', routingKey: 'q' } }, 0, noId)
const contentAfter = (message: BridgedMessage): string => toRabbit(message, 0).content.toString('latin1')

describe('content that comes from RabbitMQ', () => {
  test.each([
    ['{"a":1}', undefined, { a: 1 }, undefined],
    [
      '{"a":1}',
      'application/vnd.shop+json; charset=utf-8',
      { a: 1 },
      'application/vnd.shop+json; charset=utf-8',
    ],
    ['', undefined, undefined, undefined],
    ['hello', 'text/plain', 'hello', 'text/plain'],
    ['hello', undefined, 'hello', 'text/plain'],
    ['{"a":', 'application/json', '{"a":', 'text/plain'],
    ['\xff\x00', undefined, '/wA=', 'application/octet-stream'],
    ['\xe9', 'text/plain; charset=latin1', '6Q==', 'application/octet-stream'],
    ['ab', 'image/png', 'YWI=', 'image/png'],
  ])('%j of type %s is %j', (content, contentType, data, type) => {
    const message = received(Buffer.from(content, 'latin1'), { contentType })
    expect([message.data, message.header.contentType]).toEqual([data, type])
    expect(contentAfter(message)).toBe(content)
  })

  test('that is compressed stays so', () => {
    const properties = { contentType: 'application/json', contentEncoding: 'gzip' }
    const message = received(Buffer.from('\x1f\x8b', 'latin1'), properties)
    expect(toRabbit(message, 0)).toMatchObject({ content: Buffer.from('\x1f\x8b', 'latin1'), properties })
  })

  test('is the same when it goes back, whatever its type says', async () => {
    const type = fc.constantFrom(undefined, 'application/json', 'text/html', 'image/png', '', 'x')
    const bytes = fc.oneof(
      fc.uint8Array(),
      fc.json().map((text) => Buffer.from(text)),
      fc.string().map((text) => Buffer.from(text)),
    )
    await fc.assert(
      fc.property(
        bytes,
        type,
        fc.constantFrom(undefined, 'gzip', 'utf-8'),
        (content, contentType, contentEncoding) => {
          const there = received(Buffer.from(content), { contentType, contentEncoding })
          const { content: back, properties } = toRabbit(there, 0)
          const again = received(back, properties)
          expect(again.data).toEqual(there.data)
          // Of JSON the value is the same, and not its spaces.
          if (typeof there.data === 'string' && there.header.contentType !== contentType)
            expect(back).toEqual(Buffer.from(content))
        },
      ),
      { numRuns: 5_000 },
    )
  })
})

test('what RabbitMQ would act on does not go back to it', () => {
  const headers = { CC: ['a'], 'x-death': [{ queue: 'a' }], 'x-first-death-queue': 'a', tenant: 'b' }
  expect(toRabbit(received(Buffer.from('1'), { headers }), 0).properties.headers).toEqual({ tenant: 'b' })
})

test('a message lives no longer on the other side, and its priority fits into a byte', () => {
  const message = { id: 'a', header: { atMs: 1_000, ttlMs: 5_000, priority: 1_000 }, data: 1 }
  expect(toRabbit(message, 4_000).properties).toMatchObject({
    expiration: '2000',
    priority: 255,
    timestamp: 1,
  })
  expect(toRabbit(message, 9_000).properties.expiration).toBe('0')
})

test.each([new Map([['a', 1]]), Number.NaN])('refuses data that plain JSON would lose: %s', (part) => {
  expect(() => toRabbit({ id: '1', header: { atMs: 0 }, data: { part } }, 0)).toThrow('data.part')
})
