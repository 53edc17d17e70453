import { beforeAll, describe, expect, test } from 'vitest'
import { seedsUpTo } from '../../../../test/levels/level.ts'
import { createKeyHash, type KeyHash } from '../../../protocols/ring/key-hash.ts'
import { LoadShedding, priorities, type Priority } from './load-shedding.ts'

let hash: KeyHash
beforeAll(async () => {
  hash = await createKeyHash()
})

/** In [0, 1), the same in each run. */
function seeded(seed: number): () => number {
  let state = seed
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return state / 2 ** 32
  }
}

interface Service {
  readonly serviceMs: number
  readonly servers: number
  /** Requests that come, as a multiple of what the servers can do. */
  readonly load: number
  readonly targetMs: number
}

interface Second {
  readonly served: Record<Priority, number>
  readonly came: Record<Priority, number>
  /** Of what the servers can do. */
  readonly throughput: number
  readonly medianMs: number
}

const secondsMax = 30

/** A service with one queue and servers of random speed. 40 % of the requests have low priority, 40 % normal, 15 % high and 5 % critical. */
function simulate({ serviceMs, servers, load, targetMs }: Service, seed: number): Second[] {
  const random = seeded(seed)
  const exponential = (mean: number): number => -Math.log(1 - random()) * mean
  const shedding = new LoadShedding(hash)
  const freeMs = Array.from({ length: servers }, () => 0)
  let underWay: { readonly doneMs: number; readonly latencyMs: number }[] = []
  const none = (): Record<Priority, number> => ({ low: 0, normal: 0, high: 0, critical: 0 })
  const seconds: Second[] = []
  let [served, came, latencies] = [none(), none(), [] as number[]]
  let nowMs = 0
  while (seconds.length < secondsMax) {
    nowMs += exponential(serviceMs / servers / load)
    const done = underWay.filter(({ doneMs }) => doneMs <= nowMs)
    underWay = underWay.filter(({ doneMs }) => doneMs > nowMs)
    for (const { doneMs, latencyMs } of done.sort((a, b) => a.doneMs - b.doneMs)) {
      shedding.settled(latencyMs, doneMs)
      latencies.push(latencyMs)
    }
    if (nowMs > (seconds.length + 1) * 1_000) {
      latencies.sort((a, b) => a - b)
      const medianMs = latencies[latencies.length >> 1] ?? 0
      seconds.push({ served, came, throughput: (latencies.length * serviceMs) / servers / 1_000, medianMs })
      ;[served, came, latencies] = [none(), none(), []]
    }
    const draw = random()
    const priority = draw < 0.4 ? 'low' : draw < 0.8 ? 'normal' : draw < 0.95 ? 'high' : 'critical'
    came[priority] += 1
    if (shedding.refuses(priority, `client ${Math.floor(random() * 2_000)}`, targetMs, nowMs)) continue
    served[priority] += 1
    shedding.sent()
    const first = freeMs.indexOf(Math.min(...freeMs))
    const doneMs = Math.max(nowMs, freeMs[first] as number) + exponential(serviceMs)
    freeMs[first] = doneMs
    underWay.push({ doneMs, latencyMs: doneMs - nowMs })
  }
  return seconds
}

function servedShare(seconds: readonly Second[], priority: Priority): number {
  const sum = (of: 'served' | 'came'): number =>
    seconds.reduce((total, second) => total + second[of][priority], 0)
  return sum('served') / sum('came')
}

describe('requests are refused by priority as replies slow down', () => {
  test.each([1, 2, 3])('nobody while the service keeps up (seed %d)', (seed) => {
    const seconds = simulate({ serviceMs: 20, servers: 10, load: 0.7, targetMs: 100 }, seed)
    for (const priority of priorities) expect(servedShare(seconds, priority)).toBe(1)
  })

  test.each([
    { serviceMs: 20, servers: 10, load: 1.5, targetMs: 100 },
    { serviceMs: 20, servers: 10, load: 3, targetMs: 100 },
    { serviceMs: 5, servers: 4, load: 2, targetMs: 200 },
    { serviceMs: 100, servers: 40, load: 3, targetMs: 300 },
  ])('the lowest first, without swinging: $load times what $servers servers can do', (service) => {
    for (const seed of seedsUpTo(1, 3)) {
      const settled = simulate(service, seed).slice(10)
      const shares = priorities.map((priority) => servedShare(settled, priority))
      expect(shares).toEqual(shares.toSorted((a, b) => a - b))
      expect(servedShare(settled, 'critical')).toBe(1)
      expect(servedShare(settled, 'high')).toBeGreaterThan(0.9)
      expect(servedShare(settled, 'low')).toBeLessThan(0.5)
      const medians = settled.map(({ medianMs }) => medianMs)
      // Swings would empty the queue in some seconds, and fill it far over the target in others.
      expect(Math.min(...settled.map(({ throughput }) => throughput))).toBeGreaterThan(0.8)
      expect(Math.max(...medians)).toBeLessThan(2.5 * Math.min(...medians))
      expect(Math.max(...medians)).toBeLessThan(5 * service.targetMs)
    }
  })

  test('a target that no load can meet costs a part of the lowest, and nobody else', () => {
    const seconds = simulate({ serviceMs: 150, servers: 100, load: 0.5, targetMs: 100 }, 1).slice(3)
    expect(servedShare(seconds, 'low')).toBeGreaterThan(0.4)
    expect(servedShare(seconds, 'normal')).toBe(1)
  })
})

test('within a minute the same clients are refused, in the next one others', () => {
  const shedding = new LoadShedding(hash)
  for (let i = 0; i < 100; i++) shedding.sent()
  for (let i = 0; i < 50; i++) shedding.settled(150, 0)
  const refused = (nowMs: number): string[] => {
    for (let i = 0; i < 50; i++) {
      shedding.sent()
      shedding.settled(150, nowMs)
    }
    return Array.from({ length: 200 }, (_, i) => `u${i}`).filter((key) =>
      shedding.refuses('low', key, 100, nowMs),
    )
  }
  const first = refused(0)
  expect(first.length).toBeGreaterThan(50)
  expect(first.length).toBeLessThan(150)
  expect(refused(59_000)).toEqual(first)
  expect(refused(61_000)).not.toEqual(first)
})
