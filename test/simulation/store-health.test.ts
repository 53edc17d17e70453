// The client's view of its store: a known outage refuses calls at once, and nothing shorter refuses any.
import { type OpenOptions, open } from 'althing'
import { expect, test } from 'vitest'
import { eventually, GrowingCluster, sleep } from '../../src/cluster/node/growing-cluster.test-support.ts'
import { type Settle, withDeadline } from '../../src/cluster/store/deadline.ts'
import { AlthingError } from '../../src/core/contracts/errors.ts'
import { healthOf, StoreHealth } from '../../src/core/contracts/store-health.ts'
import type { World } from '../../src/core/contracts/world.ts'
import { simulate } from '../../src/testing/conformance/simulated-bed.test-support.ts'
import { blockCalls, verdictOf } from '../engines/block-calls.ts'
import { effort, seedsUpTo } from '../levels/level.ts'

const url = 'althing://node1:7400,node2:7400,node3:7400'
const seeds = Array.from({ length: effort(3, 60) }, (_, i) => i + 1)

async function start(given: World, options: OpenOptions = {}) {
  const warnings: string[] = []
  const log: World['logger']['log'] = (level, message) => void (level === 'warn' && warnings.push(message))
  const althing = await open(url, {
    ...options,
    world: { ...given, logger: { log } },
  })
  const states: string[] = []
  healthOf(althing.raw).follow((state) => states.push(state))
  return { althing, warnings, states }
}

test.each(seeds)('calls fail at once in an outage, and work again after it: seed %i', async (seed) => {
  const cluster = new GrowingCluster(seed)
  await cluster.client(async (world) => {
    const { althing, warnings, states } = await start(world)
    const calls = blockCalls(althing)
    await calls.host()
    expect(await calls.each('before', verdictOf)).toEqual(calls.all('ok'))
    // Refused connections, silence, or one node without a quorum.
    const down = [1, 2, 3].slice(seed % 3 === 2 ? 1 : 0).map((id) => cluster.processOf(id))
    for (const each of down) {
      if (seed % 3 === 1) each.pause()
      else each.crash('kill')
    }
    const first = calls.each('first', (error) => String(error))
    // These must not hold up later calls.
    for (let i = 0; i < 5; i++) {
      await sleep(world, 1_000)
      void calls.each(`early-${i}`, String)
    }
    const fromMs = world.clock.monotonicMs()
    expect(await calls.each('refused', verdictOf)).toEqual(calls.all('refused'))
    expect(world.clock.monotonicMs() - fromMs).toBeLessThan(50)
    expect((await first)['call']).toContain(`the store ${url} is unavailable`)
    const patient = althing.store.put('patient', 1, { timeout: '1m' })
    await sleep(world, 3_000)

    for (const each of down) {
      if (seed % 3 === 1) each.resume()
      else each.start()
    }
    await patient
    await eventually(world, 'the store', () => healthOf(althing.raw).state === 'up')
    expect(await althing.store.get('refused')).toBeUndefined()
    await expect(althing.workflows.open('orders').status('refused')).rejects.toMatchObject({
      code: 'not-found',
    })
    await sleep(world, 10_000)
    expect(await calls.each('after', verdictOf)).toEqual(calls.all('ok'))
    expect(states.filter((state) => state === 'down')).toHaveLength(1)
    expect(warnings.filter((line) => line.startsWith('the store is'))).toEqual([
      expect.stringContaining('unavailable'),
      'the store is back',
    ])
    await althing.close()
  })
})

test.each(seedsUpTo(1, 60))('a rolling restart shows callers no error: seed %i', async (seed) => {
  const cluster = new GrowingCluster(seed)
  await cluster.client(async (world) => {
    const { althing, states } = await start(world)
    const calls = blockCalls(althing)
    await calls.host()
    const rounds: Promise<object>[] = []
    for (const id of [1, 2, 3]) {
      cluster.processOf(id).crash('kill')
      for (let i = 0; i < 12; i++) {
        if (i === 6) cluster.processOf(id).start()
        rounds.push(calls.each(`${id}-${i}`, verdictOf))
        await sleep(world, 500)
      }
    }
    for (const round of await Promise.all(rounds)) expect(round).toEqual(calls.all('ok'))
    expect(states).not.toContain('down')
    await althing.close()
  })
})

test('a pause of the client itself is no outage', async () => {
  const cluster = new GrowingCluster(1)
  await cluster.client(async (world) => {
    const { althing, states } = await start(world)
    await althing.store.put('a', 0)
    const own = cluster.simulation.processes.at(-1)
    const nodes = [1, 2, 3].map((id) => cluster.processOf(id))
    for (const node of nodes) node.pause()
    const waiting = althing.store.put('a', 1, { timeout: '1m' })
    cluster.simulation.process('operator', async (outer) => {
      own?.pause()
      await sleep(outer, 20_000)
      own?.resume()
      await sleep(outer, 300)
      for (const node of nodes) node.resume()
    })
    await waiting
    expect(states).not.toContain('down')
    await althing.close()
  })
})

const full = new AlthingError('overloaded', 'too many connections')

test.each([
  ['the last error of an abandoned call', 'down', 10_000, (call: Settle<void>) => call.reject(full)],
  ['a late result', 'up', 10_000, (call: Settle<void>) => call.resolve()],
  ['a refusal in time', 'up', 1_000, (call: Settle<void>) => call.reject(full)],
] as const)('after %s, the store is %s', async (_, state, afterMs, end) => {
  await simulate(async (world) => {
    const silent = () => new Promise<never>(() => {})
    const health = new StoreHealth({ range: silent, revokeLease: silent }, world, { name: url })
    let call!: Settle<void>
    const bound = { timeoutMs: 5_000, health, outcome: () => undefined }
    withDeadline<void>(world, {}, bound, (settle) => (call = settle)).catch(() => {})
    await sleep(world, afterMs)
    expect(health.state).not.toBe('up')
    end(call)
    expect(health.state).toBe(state)
    health.close()
  })
})

test('with a longer timeout, calls still wait after 5 s of outage', async () => {
  const cluster = new GrowingCluster(1)
  await cluster.client(async (world) => {
    const { althing } = await start(world, { timeout: '30s' })
    const nodes = [1, 2, 3].map((id) => cluster.processOf(id))
    for (const node of nodes) node.pause()
    void althing.store.put('a', 1).catch(() => {})
    await sleep(world, 8_000)
    const waiting = althing.store.put('b', 1)
    await sleep(world, 100)
    for (const node of nodes) node.resume()
    await waiting
    await althing.close()
  })
})
