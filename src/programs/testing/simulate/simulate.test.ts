import assert from 'node:assert'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { type Scenario, SimulationFailure, simulate } from './index.ts'
import { failureOf } from './scenarios.test-support.ts'

afterEach(() => void vi.unstubAllEnvs())

/** A shop repeats each charge until it hears that it was made. Only a key keeps the bank from making it twice. */
function checkout(sendsKey: boolean): Scenario {
  return async (sim) => {
    const charges: string[] = []
    sim.serve('bank', async (request) => {
      const order = await request.text()
      if (!sendsKey || !charges.includes(order)) charges.push(order)
      return new Response()
    })
    await sim.run('shop', async () => {
      for (const order of ['a', 'b', 'c', 'd', 'e', 'f']) {
        console.log('charging', order)
        await sim.until(() =>
          fetch('http://bank/charges', { method: 'POST', body: order }).catch(() => false),
        )
      }
    })
    assert.equal(charges.length, 6, `charged ${charges.join()}`)
  }
}

describe('a seed that fails', () => {
  const faults = ['lost-request', 'lost-answer', 'delay', 'pause'] as const

  test('is shortened to the one fault that matters, and reported on one screen', async () => {
    const failure = await failureOf(checkout(false), { faults })
    expect(failure).toBeInstanceOf(SimulationFailure)
    expect(failure.faults.map(({ kind }) => kind)).toEqual(['lost-answer'])
    expect(failure.error).toBeInstanceOf(assert.AssertionError)
    expect(failure.message).toMatch(/^seed \d+ fails in test at .*\n {2}AssertionError: charged a,/)
    expect(failure.message).toMatch(
      /Faults \(1, shortened from \d+\):\n.* the answer \(200\) to POST bank\/charges from shop is lost/,
    )
    expect(failure.message).toContain('shop: charging f')
    expect(failure.message).toContain(`ALTHING_SEED=${failure.replay} `)
    expect(failure.stack).toContain('simulate.test.ts')
  })

  test('replays from the environment variable, with its whole log', async () => {
    const failure = await failureOf(checkout(false), { faults })
    const log = vi.spyOn(console, 'log').mockImplementation(() => {})
    vi.stubEnv('ALTHING_SEED', failure.replay)
    const again = await failureOf(checkout(false), { faults })
    const printed = log.mock.calls.join()
    log.mockRestore()
    expect([again.replay, again.faults]).toEqual([failure.replay, failure.faults])
    expect(printed).toMatch(/charging a[^]*FAULT: the answer/)
  })

  test('passes once the service is mended, under every kind of fault', async () => {
    const { faults, hashes } = await simulate(checkout(true), { seeds: 30 })
    expect(Object.keys(faults).toSorted().join()).toBe(
      'clock-step,crash,delay,lost-answer,lost-request,partition,pause',
    )
    expect(new Set(hashes).size).toBe(30)
  })

  test('says so if it does not replay', async () => {
    let runCount = 0
    const { message } = await failureOf(() => assert.notEqual(++runCount, 2))
    expect(message).toMatch(/^seed 2 [^]*behaved differently/)
  })

  test('keeps to 30 lines, however much was noted and thrown', async () => {
    const { message } = await failureOf(() => {
      for (let i = 0; i < 100; i++) console.log('note\n'.repeat(100))
      throw new Error('line\n'.repeat(100))
    })
    expect(message.split('\n').length).toBeLessThanOrEqual(30)
    expect(Math.max(...message.split('\n').map((line) => line.length))).toBeLessThanOrEqual(120)
  })

  test.each<[string, Scenario, RegExp]>([
    ['waits for ever', () => new Promise(() => {}), /had not ended after 10m/],
    [
      'waits for a condition in vain',
      (sim) => sim.until(() => sim.seed < 0, '1s'),
      /not true within 1s: .*seed < 0/,
    ],
    [
      'has a service with an unhandled rejection',
      (sim) =>
        sim.run('a', () => {
          void Promise.reject(new Error('oops'))
          return sim.sleep(5)
        }),
      /fails in a .*\n {2}Error: oops/,
    ],
    [
      'has a check that fails in a handler',
      (sim) => sim.serve('a', () => assert.fail('oops')) ?? fetch('http://a'),
      /fails in a .*\n {2}AssertionError: oops/,
    ],
    [
      'names two processes alike',
      (sim) => [1, 2].map(() => sim.start('a', () => {})),
      /name .*no other process/,
    ],
    ['gives a port with a name', (sim) => sim.start('a:80', () => {}), /a host name without a port/],
  ])('is reported if the scenario %s', async (_, scenario, report) => {
    expect((await failureOf(scenario, { faults: [] })).message).toMatch(report)
  })
})

test('a process that dies of a timeout starts again after a second', () =>
  simulate(
    async (sim) => {
      const startsMs: number[] = []
      await sim.run('a', () => {
        if (startsMs.push(sim.elapsedMs) === 1) throw new DOMException('late', 'TimeoutError')
      })
      expect(startsMs).toEqual([0, 1_000])
    },
    { seeds: 1, faults: [] },
  ))

describe('HTTP between processes', () => {
  const once = { seeds: 1, faults: [] }

  test('carries method, headers, body and status, and follows redirects', () =>
    simulate(async (sim) => {
      sim.serve('old', () => Response.redirect('http://new:8080/b?c', 307))
      const fetchMethod = async (request: Request): Promise<Response> =>
        Response.json([request.method, request.url, request.headers.get('x'), await request.text()], {
          status: 201,
        })
      sim.start('new', async () => (await sim.sleep('3s')) ?? { fetch: fetchMethod })
      const response = await fetch('https://old/a', { method: 'PUT', headers: { x: 'y' }, body: 'é' })
      expect([response.status, response.redirected]).toEqual([201, true])
      expect(await response.json()).toEqual(['PUT', 'http://new:8080/b?c', 'y', 'é'])
    }, once))

  test('fails as in production when the server throws, dies, is down, paused or cut off', () =>
    simulate(async (sim) => {
      const server = sim.start('a', () => async ({ url }: Request) => {
        if (url.endsWith('throw')) throw new Error('oops')
        return (await sim.sleep('1s')) ?? new Response()
      })
      const endOf = (path = '', signal?: AbortSignal): Promise<unknown> =>
        fetch(`http://a/${path}`, { signal }).then(
          ({ status }) => status,
          (error) => error.cause?.code ?? error.name,
        )
      expect(await endOf('throw')).toBe(500)
      setTimeout(() => server.crash('1s'), 500)
      expect([await endOf(), await endOf()]).toEqual(['ECONNRESET', 'ECONNREFUSED'])
      await sim.sleep('2s')
      server.pause('5s')
      expect([await endOf('', AbortSignal.timeout(2_000)), await endOf()]).toEqual(['TimeoutError', 200])
      server.isolate('5s')
      expect(await endOf()).toBe('ETIMEDOUT')
    }, once))

  test('spreads requests over the processes of one host', () =>
    simulate(async (sim) => {
      for (const name of ['a', 'b']) sim.start(name, () => () => new Response(name), { host: 'web' })
      const names = new Set<string>()
      for (let i = 0; i < 20; i++) names.add(await (await fetch('http://web')).text())
      expect(names).toEqual(new Set(['a', 'b']))
    }, once))
})

test.each<[object, RegExp]>([
  [{ seed: 1 }, /seed is not an option/],
  [{ seeds: 0 }, /seeds/],
  [{ seeds: [] }, /at least one seed/],
  [{ faults: ['fire'] }, /fire.*crash|crash.*fire/],
  [{ limit: 'soon' }, /limit/],
  [{ servers: { redis: 'fast' } }, /servers.redis/],
  [{ threads: 2 }, /URL of a module/],
  [{ threads: 257 }, /threads is 257.*256/],
  [{ seeds: 10_000_001 }, /seeds is 10000001.*10000000/],
])('the options %j are refused before anything runs', async (options, message) => {
  await expect(simulate(() => assert.fail(), options)).rejects.toThrow(message)
})

test('ALTHING_SEEDS sets the number of seeds, and a wrong variable is refused', async () => {
  vi.stubEnv('ALTHING_SEEDS', '3')
  expect((await simulate(() => {})).hashes).toHaveLength(3)
  vi.stubEnv('ALTHING_SEED', '7:')
  await expect(simulate(() => {})).rejects.toThrow(/ALTHING_SEED/)
})
