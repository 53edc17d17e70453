import { expect, test } from 'vitest'
import type { Span } from '../../../src/blocks/telemetry/tracing/span.ts'
import { figuresOf } from './request-times.ts'
import { byAverages, byLogs, type Figures, isComplete, isNamed } from './tracing-judge.ts'

const span = (spanId: string, parentId: string | undefined, more: Partial<Span> = {}): Span => ({
  traceId: 't',
  spanId,
  ...(parentId === undefined ? {} : { parentId }),
  name: spanId,
  kind: 'server',
  service: 'agora',
  instance: 'worker-1',
  startMs: 0,
  durationMs: 1,
  attributes: {},
  links: [],
  ...more,
})

test('a path is complete when every parent is there, and the part of whoever answered', () => {
  const path = [
    span('request', undefined, { service: 'gateway' }),
    span('attempt', 'request', { service: 'gateway', kind: 'client' }),
    span('answer', 'attempt'),
    span('read', 'answer', { kind: 'client' }),
  ]
  expect(isComplete(path)).toBe(true)
  for (const missing of [0, 1, 2]) expect(isComplete(path.toSpliced(missing, 1))).toBe(false)
})

test('an answer is right when it names the kind and the place', () => {
  const fault = { cause: 'network', names: ['gateway', 'worker-2'] } as const
  const answer = { kind: 'network', subject: 'GET /timeline', by: 'gateway and agora (worker-2)' } as const
  expect(isNamed(fault, answer)).toBe(true)
  expect(isNamed(fault, { ...answer, by: 'gateway and agora (worker-1)' })).toBe(false)
  expect(isNamed(fault, { ...answer, kind: 'work' })).toBe(false)
  expect(isNamed(fault, undefined)).toBe(false)
})

test('averages count the requests that began in the window, however late they end', () => {
  const requests = [
    { atMs: 900, durationMs: 500 },
    { atMs: 1_100, durationMs: 10 },
    { atMs: 1_900, durationMs: 990 },
  ]
  expect(figuresOf(requests, { sinceMs: 1_000, untilMs: 2_000 })).toEqual({ meanMs: 500, slow: 1 })
})

test('averages and logs name the process that changed', () => {
  const calm = { meanMs: 5, slow: 0, busyShare: 0.1 }
  const figures = (
    worker: Partial<typeof calm>,
    gateway: Partial<typeof calm> = {},
    diskMs = 1,
  ): Figures => ({
    gateway: { 'worker-1': calm, 'worker-2': { ...calm, ...worker, ...gateway } },
    workers: { 'worker-1': calm, 'worker-2': { ...calm, ...worker } },
    diskMs,
  })
  const link = { kind: 'network', by: 'gateway and worker-2' }
  const before = figures({})
  expect(byAverages(before, before)).toBeUndefined()
  expect(byAverages(figures({ meanMs: 400 }), before)).toMatchObject({ kind: 'work', by: 'worker-2' })
  expect(byAverages(figures({ meanMs: 400, busyShare: 0.9 }), before)).toMatchObject({ kind: 'loop' })
  expect(byAverages(figures({ meanMs: 400 }, {}, 180), before)).toMatchObject({ kind: 'disk' })
  expect(byAverages(figures({}, { meanMs: 190 }), before)).toMatchObject(link)
  expect(byLogs(figures({ slow: 4 }, { slow: 5 }))).toMatchObject({ kind: 'work', by: 'worker-2' })
  expect(byLogs(figures({}, { slow: 5 }))).toMatchObject(link)
  expect(byLogs(before)).toBeUndefined()
})
