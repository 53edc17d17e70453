import { describe, expect, test } from 'vitest'
import { LatencyHistogram } from '../load/latency-histogram.ts'
import { ClusterWatch, changesOf } from './cluster-watch.ts'
import { LoadHistory, type Report, secondsKept } from './load-history.ts'
import { ThinkingWatch } from './thinking-watch.ts'
import { createWallApi } from './wall-api.ts'
import type { SupervisedProcess, WallState } from './wall-state.ts'

function report(atMs: number, latenciesMs: readonly number[], errors = 0): Report {
  const histogram = new LatencyHistogram()
  for (const ms of latenciesMs) histogram.add(ms)
  const answered = latenciesMs.length
  const counts = { due: answered + errors, answered, errors, writes: 0, retries: 0, pushed: 0 }
  return {
    atMs,
    trouble: [],
    ...counts,
    online: 7,
    sockets: 2,
    histogram: histogram.toJSON() as Report['histogram'],
  }
}

const times = (count: number, ms: number): number[] => new Array<number>(count).fill(ms)

describe('the history of the load', () => {
  function historyOf(...reports: Report[]): LoadHistory {
    const history = new LoadHistory()
    for (const each of reports) history.add(each, each.atMs)
    return history
  }

  test('adds the processes up, and takes percentiles from all their requests together', () => {
    const history = historyOf(report(5_000, times(995, 1)), report(5_000, times(5, 900), 250))
    const [second] = history.seconds(0, 9_000)
    expect(second).toMatchObject({ at: 5, answered: 1_000, errors: 250, online: 14, sockets: 4 })
    expect(second?.p99Ms).toBeLessThan(1.1)
    expect(history.run).toMatchObject({ answered: 1_000, errors: 250, availability: 0.8 })
  })

  test('counts a slow answer against availability, and puts a late report into its own second', () => {
    const slow: Report = { ...report(6_000, [1, 1_500]), trouble: [[4_000, 1, 0]] }
    const history = historyOf(slow, report(5_000, [1, 1]))
    expect(history.seconds(0, 9_000)).toMatchObject([
      { at: 5, slow: 0 },
      { at: 6, slow: 1 },
    ])
    expect(history.run.availability).toBe(0.75)
  })

  test('keeps half an hour of seconds, and the totals of the whole run', () => {
    const history = historyOf(report(1_000, [1]), report((secondsKept + 10) * 1_000, [1]))
    expect(history.seconds(0, 9_000)).toEqual([])
    expect(history.run.answered).toBe(2)
  })
})

test('a process that died and came back between two looks gives both events', () => {
  const seen = (state: SupervisedProcess['state'], starts: number) => ({
    name: 'n',
    kind: 'node',
    state,
    starts,
  })
  expect(changesOf(seen('running', 1), seen('running', 1))).toEqual([])
  expect(changesOf(seen('running', 1), seen('running', 2))).toEqual(['stopped', 'started'])
  expect(changesOf(seen('stopped', 1), seen('stopped', 2))).toEqual(['started', 'stopped'])
  expect(changesOf(seen('paused', 1), seen('running', 1))).toEqual(['resumed'])
})

describe("the wall's routes", () => {
  const host = '127.0.0.1:7490'
  const newApi = () =>
    createWallApi({
      cluster: new ClusterWatch({ control: undefined, nodes: [], service: 'agora' }),
      agents: 5,
    })
  const post = (api: ReturnType<typeof newApi>, path: string, body = '', headers = {}) =>
    api.request(path, { method: 'POST', body, headers: { host, ...headers } })

  test('take a report, and refuse a bad one without counting it', async () => {
    const api = newApi()
    const good = report(Date.now(), [1, 2])
    expect((await post(api, '/reports', JSON.stringify(good))).status).toBe(204)
    const refused = await post(api, '/reports', JSON.stringify({ ...good, answered: -1 }))
    expect([refused.status, await refused.text()]).toEqual([400, expect.stringContaining('answered')])
    expect((await post(api, '/reports', JSON.stringify({ ...good, atMs: 5 }))).status).toBe(400)
    expect((await post(api, '/reports', '{')).status).toBe(400)
    expect((await post(api, '/reports', ' '.repeat(100_000))).status).toBe(413)
    const state = (await (await api.request('/state', { headers: { host } })).json()) as WallState
    expect(state).toMatchObject({ run: { answered: 2 }, agents: { all: 5 } })
  })

  test('make faults only for their own page, under a name of this machine', async () => {
    const statusWith = async (headers: object, fault = 'kill') =>
      (await post(newApi(), `/processes/node-1/${fault}`, '', headers)).status
    expect(await statusWith({ origin: 'http://other.example' })).toBe(403)
    expect(await statusWith({ origin: 'http://other.example', 'x-forwarded-host': 'other.example' })).toBe(
      403,
    )
    expect(await statusWith({ origin: 'http://other.example', host: 'other.example' })).toBe(403)
    expect(await statusWith({ origin: 'http://127.0.0.1:7480' })).toBe(403)
    expect(await statusWith({}, 'explode')).toBe(400)
    // It passes the guard, and finds no supervisor.
    expect(await statusWith({ origin: `http://${host}` })).toBe(404)
  })
})

test('the rate of turns adds up the workers, also across a restart, and forgets after ten seconds', () => {
  const watch = new ThinkingWatch()
  const limit = { tokens: 1, everyMs: 1 }
  const budget = { name: '', limit, tokens: 0, requests: 0, throttled: 0, waiting: 0, keys: [] }
  const rateAfter = (worker: string, turns: number, atMs: number) => {
    watch.add(worker, { model: '', isScripted: true, budget, turns }, atMs)
    return watch.current?.turnsPerSecond
  }
  expect([rateAfter('a', 500, 0), rateAfter('b', 0, 0), rateAfter('a', 520, 1_000)]).toEqual([0, 0, 2])
  expect([rateAfter('b', 10, 2_000), rateAfter('a', 10, 3_000), rateAfter('a', 10, 12_500)]).toEqual([
    3, 4, 1,
  ])
})
