import { expect, test } from 'vitest'
import { type Call, judgeTraffic } from './traffic-judge.ts'

test('a move counts against the gateway unless the worker before it had ended', () => {
  const call = (client: number, startMs: number, worker?: string): Call => ({
    client,
    kind: 'http',
    startMs,
    endMs: startMs + 10,
    ...(worker === undefined ? { failure: 'status 502' } : { worker }),
  })
  const verdict = judgeTraffic({
    calls: [
      call(1, 0, 'a'),
      call(2, 0, 'b'),
      call(1, 20, 'a'),
      call(1, 40),
      call(1, 60, 'b'),
      call(1, 80, 'b'),
      call(2, 100, 'a'),
      call(2, 120, 'a'),
      { ...call(3, 0, 'a'), kind: 'websocket', isBroken: true },
    ],
    ends: new Map([['a', 65]]),
  })
  expect(verdict).toMatchObject({
    requests: 8,
    requestsFailed: 1,
    webSockets: 1,
    webSocketsFailed: 0,
    webSocketsBroken: 1,
    kept: 0.75,
    keptRaw: 0.6,
    msP99: 10,
  })
  expect([...verdict.failures]).toEqual([['http: status 502', 1]])
})
