import { loadSync } from '@grpc/proto-loader'
import * as fc from 'fast-check'
import path from 'node:path'
import { describe, expect, test } from 'vitest'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { LogLine } from '../logs/log-line.ts'
import type { Span } from '../tracing/span.ts'
import { decodeLogs, decodeSpans } from './otlp-codec.ts'
import { toOtlpLogs } from './otlp-logs.ts'
import { logs, traces } from './otlp-messages.ts'
import { toOtlpSpans } from './otlp-spans.ts'

/** Another implementation of the format, from the text of the definition. */
const receiver = loadSync(path.join(import.meta.dirname, 'testdata/otlp.proto'), {
  longs: String,
  defaults: false,
})['otlp.Receiver'] as unknown as Readonly<
  Record<string, { requestSerialize(value: unknown): Buffer; requestDeserialize(data: Buffer): unknown }>
>

const id = (bytes: number): fc.Arbitrary<string> =>
  fc
    .uint8Array({ minLength: bytes, maxLength: bytes })
    .filter((each) => each.some((byte) => byte !== 0))
    .map((each) => Buffer.from(each).toString('hex'))
const attributes = fc.dictionary(
  fc.string({ minLength: 1, maxLength: 10 }),
  fc.oneof(
    fc.string(),
    fc.boolean(),
    fc.maxSafeInteger(),
    fc.double({ noNaN: true, noDefaultInfinity: true }),
  ),
  { maxKeys: 5 },
)
const origin = { service: fc.constantFrom('shop', 'bank'), instance: fc.constantFrom('a', 'b') }
/** Whole microseconds: finer ones are more than a number has room for after the milliseconds since 1970. */
const startMs = fc.integer({ min: 0, max: 4_000_000_000_000 })
const span: fc.Arbitrary<Span> = fc.record(
  {
    traceId: id(16),
    spanId: id(8),
    parentId: id(8),
    name: fc.string(),
    kind: fc.constantFrom('internal', 'server', 'client', 'producer', 'consumer'),
    ...origin,
    startMs,
    durationMs: fc.nat(100_000),
    error: fc.string({ minLength: 1 }),
    attributes,
    links: fc.array(fc.record({ traceId: id(16), spanId: id(8) }), { maxLength: 3 }),
  },
  {
    requiredKeys: [
      'traceId',
      'spanId',
      'name',
      'kind',
      'service',
      'instance',
      'startMs',
      'durationMs',
      'attributes',
      'links',
    ],
  },
)
const line: fc.Arbitrary<LogLine> = fc.record(
  {
    atMs: startMs.filter((ms) => ms > 0),
    level: fc.constantFrom('debug', 'info', 'warn', 'error'),
    message: fc.string(),
    ...origin,
    fields: attributes,
    traceId: id(16),
    spanId: id(8),
  },
  { requiredKeys: ['atMs', 'level', 'message', 'service', 'instance', 'fields'] },
)

const byId = (a: Span, b: Span): number => (a.spanId < b.spanId ? -1 : 1)
const asText = (value: unknown): Buffer => Buffer.from(JSON.stringify(value))

describe('spans', () => {
  test('come back as they were, in both forms', async () => {
    await fc.assert(
      fc.property(fc.uniqueArray(span, { maxLength: 6, selector: ({ spanId }) => spanId }), (spans) => {
        const sent = toOtlpSpans(spans)
        for (const received of [
          decodeSpans(traces.encode(sent), 'protobuf'),
          decodeSpans(asText(sent), 'json'),
        ]) {
          expect(received.rejected).toBe(0)
          expect(received.taken.toSorted(byId)).toEqual(spans.toSorted(byId))
        }
      }),
    )
  })

  test('are read by another implementation as they were meant', () => {
    const sent = toOtlpSpans([
      {
        traceId: '5b8efff798038103d269b633813fc60c',
        spanId: 'eee19b7ec3c1b174',
        parentId: 'eee19b7ec3c1b173',
        name: 'GET /orders',
        kind: 'server',
        service: 'shop',
        instance: 'shop-1',
        startMs: 1_544_712_660_000.25,
        durationMs: 1_000.5,
        error: 'no stock',
        attributes: { route: '/orders', retries: 2, share: 0.5, cached: false },
        links: [{ traceId: '5b8efff798038103d269b633813fc60d', spanId: 'eee19b7ec3c1b175' }],
      },
    ])
    const hex = (digits: string): Buffer => Buffer.from(digits, 'hex')
    expect(receiver['Traces']?.requestDeserialize(traces.encode(sent))).toEqual({
      resourceSpans: [
        {
          resource: {
            attributes: [
              { key: 'service.name', value: { stringValue: 'shop' } },
              { key: 'service.instance.id', value: { stringValue: 'shop-1' } },
            ],
          },
          scopeSpans: [
            {
              scope: { name: 'althing' },
              spans: [
                {
                  traceId: hex('5b8efff798038103d269b633813fc60c'),
                  spanId: hex('eee19b7ec3c1b174'),
                  parentSpanId: hex('eee19b7ec3c1b173'),
                  name: 'GET /orders',
                  kind: 2,
                  startTimeUnixNano: '1544712660000250000',
                  endTimeUnixNano: '1544712661000750000',
                  attributes: [
                    { key: 'route', value: { stringValue: '/orders' } },
                    { key: 'retries', value: { intValue: '2' } },
                    { key: 'share', value: { doubleValue: 0.5 } },
                    { key: 'cached', value: { boolValue: false } },
                  ],
                  links: [
                    { traceId: hex('5b8efff798038103d269b633813fc60d'), spanId: hex('eee19b7ec3c1b175') },
                  ],
                  status: { code: 2, message: 'no stock' },
                },
              ],
            },
          ],
        },
      ],
    })
  })

  test('of another implementation are read: lists, exceptions, and who sent them', () => {
    const sent = receiver['Traces']?.requestSerialize({
      resourceSpans: [
        {
          schemaUrl: 'https://example.org',
          resource: {
            attributes: [
              { key: 'host.name', value: { stringValue: 'box' } },
              { key: 'process.pid', value: { intValue: 7 } },
            ],
          },
          scopeSpans: [
            {
              spans: [
                {
                  traceId: Buffer.alloc(16, 1),
                  spanId: Buffer.alloc(8, 2),
                  flags: 257,
                  startTimeUnixNano: '2000000',
                  endTimeUnixNano: '1000000',
                  attributes: [
                    {
                      key: 'tags',
                      value: { arrayValue: { values: [{ stringValue: 'a' }, { intValue: 1 }] } },
                    },
                    {
                      key: 'map',
                      value: { kvlistValue: { values: [{ key: '__proto__', value: { boolValue: true } }] } },
                    },
                    { key: 'raw', value: { bytesValue: Buffer.from('hi') } },
                    { key: 'nothing' },
                  ],
                  events: [
                    {
                      name: 'exception',
                      attributes: [{ key: 'exception.message', value: { stringValue: 'broke' } }],
                    },
                  ],
                  status: { code: 2 },
                },
                { traceId: Buffer.alloc(16), spanId: Buffer.alloc(8, 2) },
              ],
            },
          ],
        },
      ],
    }) as Buffer
    expect(decodeSpans(sent, 'protobuf')).toEqual({
      taken: [
        {
          traceId: '01'.repeat(16),
          spanId: '02'.repeat(8),
          name: '',
          kind: 'internal',
          service: 'unknown_service',
          instance: 'box:7',
          startMs: 2,
          durationMs: 0,
          error: 'broke',
          attributes: { tags: '["a",1]', map: '{"__proto__":true}', raw: 'aGk=' },
          links: [],
        },
      ],
      rejected: 1,
    })
  })

  test('in JSON may have ids in capitals, numbers as texts, and fields that are null or not known', () => {
    const sent = {
      resourceSpans: [
        {
          resource: { attributes: [{ key: 'service.name', value: { stringValue: 'my.service' } }] },
          scopeSpans: [
            {
              scope: null,
              spans: [
                {
                  traceId: '5B8EFFF798038103D269B633813FC60C',
                  spanId: 'EEE19B7EC3C1B174',
                  parentSpanId: null,
                  name: 'work',
                  startTimeUnixNano: '1544712660000000000',
                  endTimeUnixNano: 1_544_712_661_000_000_000,
                  kind: 2,
                  attributes: [{ key: 'n', value: { intValue: '10' } }],
                  later: { than: 'this' },
                },
              ],
            },
          ],
        },
      ],
    }
    expect(decodeSpans(asText(sent), 'json').taken).toEqual([
      expect.objectContaining({
        traceId: '5b8efff798038103d269b633813fc60c',
        spanId: 'eee19b7ec3c1b174',
        name: 'work',
        kind: 'server',
        service: 'my.service',
        startMs: 1_544_712_660_000,
        durationMs: 1_000,
        attributes: { n: 10 },
      }),
    ])
  })
})

describe('log lines', () => {
  test('come back as they were, in both forms', async () => {
    await fc.assert(
      fc.property(fc.array(line, { maxLength: 5 }), (lines) => {
        const sent = toOtlpLogs(lines)
        const inOrder = (received: readonly LogLine[]) => received.map((each) => JSON.stringify(each)).sort()
        const expected = inOrder(decodeLogs(logs.encode(sent), 'protobuf'))
        expect(inOrder(decodeLogs(asText(sent), 'json'))).toEqual(expected)
        expect(expected.map((text) => JSON.parse(text) as LogLine)).toEqual(
          expect.arrayContaining(lines.map((each) => JSON.parse(JSON.stringify(each)) as LogLine)),
        )
        expect(expected).toHaveLength(lines.length)
      }),
    )
  })
})

describe('bodies from elsewhere', () => {
  test('are read, or refused as corrupt, whatever they are', async () => {
    const parts = fc.constantFrom<unknown>('resourceSpans', 'spans', 'scopeSpans', 'traceId', null, 7, 'x')
    const { tree } = fc.letrec((tie) => ({
      tree: fc.oneof(
        { depthSize: 'small' },
        parts,
        fc.array(tie('tree')),
        fc.dictionary(parts.map(String), tie('tree')),
      ),
    }))
    const isReadOrRefused = (read: () => unknown): void => {
      try {
        read()
      } catch (error) {
        expect(isAlthingError(error, 'corrupt')).toBe(true)
      }
    }
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 80 }), tree, (bytes, value) => {
        isReadOrRefused(() => decodeSpans(bytes, 'protobuf'))
        isReadOrRefused(() => decodeLogs(bytes, 'protobuf'))
        isReadOrRefused(() => decodeSpans(bytes, 'json'))
        isReadOrRefused(() => decodeSpans(asText({ resourceSpans: value }), 'json'))
      }),
      { numRuns: 1_000 },
    )
  })

  test('that are nested without end are refused', () => {
    const deep = `${'['.repeat(200_000)}${']'.repeat(200_000)}`
    const span = `{"traceId":${deep}}`
    for (const spans of [deep, `[{"scopeSpans":[{"spans":[${span}]}]}]`])
      expect(() => decodeSpans(Buffer.from(`{"resourceSpans":${spans}}`), 'json')).toThrow(
        expect.objectContaining({ code: 'corrupt' }),
      )
  })
})
