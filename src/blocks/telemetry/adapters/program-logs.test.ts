import pino from 'pino'
import { afterAll, expect, test, vi } from 'vitest'
import { traceOperation } from '../../../core/contracts/tracing.ts'
import type { LogLine } from '../logs/log-line.ts'
import { writtenLine } from '../logs/written-line.ts'
import { open } from '../../althing.ts'
import { openHttpTestBed } from '../../../programs/http/http-test-bed.test-support.ts'

const bed = await openHttpTestBed()
afterAll(() => bed[Symbol.asyncDispose]())

const origin = { service: 'shop', instance: 'a' }

test("a program's lines are found by the trace in whose course they were written", async () => {
  const althing = await open(`althing://${bed.server.node.address}`, {
    logs: true,
    traces: { service: 'shop', instance: 'a' },
  })
  const logger = pino({}, althing.logs)
  const pay = (): void => {
    logger.warn({ order: 7, err: new Error('no money') }, 'not paid')
    althing.world.logger.log('error', 'no money', { order: 7 })
    throw new Error('no money')
  }
  // One that failed is kept.
  expect(() => traceOperation({ name: 'pay' }, pay)).toThrow('no money')
  logger.info('elsewhere')
  await althing.close()
  const lines = (await bed.json('/api/v1/logs?service=shop')) as readonly LogLine[]
  expect(lines).toHaveLength(3)
  const [trace = ''] = lines.flatMap(({ traceId }) => traceId ?? [])
  expect(await bed.json(`/api/v1/logs?trace=${trace}`)).toEqual(
    expect.arrayContaining([
      expect.objectContaining({
        message: 'not paid',
        level: 'warn',
        fields: expect.objectContaining({ order: 7 }),
      }),
      expect.objectContaining({ message: 'no money', level: 'error', instance: 'a' }),
    ]),
  )
  await vi.waitFor(
    async () => expect(await bed.json(`/api/v1/traces/${trace}`)).toMatchObject({ spans: [{ name: 'pay' }] }),
    20_000,
  )
})

test('a back end that is no URL is refused before anything is opened', async () => {
  await expect(open('memory:', { traces: { to: 'localhost:4318' } })).rejects.toThrow(
    /traces.to.*localhost:4318/,
  )
  vi.stubEnv('ALTHING_OTLP', 'localhost')
  await expect(open('memory:', { logs: true })).rejects.toThrow(/ALTHING_OTLP/)
  vi.unstubAllEnvs()
})

test('lines of other loggers are understood, and any text is a message', () => {
  const read = (line: unknown) =>
    writtenLine(typeof line === 'string' ? line : JSON.stringify(line), origin, 5)
  expect(read('plain text\n')).toEqual({
    atMs: 5,
    level: 'info',
    message: 'plain text',
    ...origin,
    fields: {},
  })
  expect(read('[1]')).toMatchObject({ message: '[1]' })
  const winston = { level: 'Warning', message: 'low', timestamp: '1970-01-01T00:00:01Z', left: 3, user: null }
  expect(read(winston)).toMatchObject({ atMs: 1_000, level: 'warn', message: 'low', fields: { left: 3 } })
  expect(read({ level: 60, msg: 'x', time: 7, trace_id: 'a', span_id: 'b', tags: ['c'] })).toEqual({
    atMs: 7,
    level: 'error',
    message: 'x',
    ...origin,
    fields: { tags: '["c"]' },
    traceId: 'a',
    spanId: 'b',
  })
})

test.each([
  [{ serviceName: 'shop' }, /serviceName.*service, instance/],
  [{ api: {} }, /traces.api.*@opentelemetry\/api/],
  [null, /traces is null/],
])('traces: %j is refused before anything is opened', async (traces, message) => {
  await expect(open('memory:', { traces: traces as never })).rejects.toThrow(message)
})
