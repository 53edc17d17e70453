import { beforeAll, expect, test } from 'vitest'
import { HashRing } from '../../protocols/ring/hash-ring.ts'
import { createKeyHash, type KeyHash } from '../../protocols/ring/key-hash.ts'
import { createBalancer, placeOnRing } from './balancing-policies.ts'
import { LatencyAverages } from './latency-averages.ts'

let hash: KeyHash
beforeAll(async () => {
  hash = await createKeyHash()
})

const keys = Array.from({ length: 20_000 }, (_, i) => `user:${i}`)

/** Which instance each key goes to, as in a gateway. */
function choicesOf(weights: readonly number[]): readonly (string | undefined)[] {
  const ring = new HashRing(hash, { virtualNodes: 150 })
  const candidates = weights.map((weight, i) => ({ id: `shop-${i + 1}`, weight, load: 0 }))
  placeOnRing(ring, new Map(candidates.map(({ id, weight }) => [id, weight])))
  const balancer = createBalancer('consistent-hash', {
    ring,
    random: { float: () => 0 },
    sessionsOn: () => 0,
  })
  return keys.map((key) => balancer.pick(candidates, key)?.id)
}

/** Of each instance, times what is fair for its weight. */
function sharesOf(weights: readonly number[]): readonly number[] {
  const choices = choicesOf(weights)
  const total = weights.reduce((sum, weight) => sum + weight, 0)
  return weights.map((weight, i) => {
    const own = choices.filter((id) => id === `shop-${i + 1}`).length
    return (own * total) / (weight * keys.length)
  })
}

// A share varies by one part in the square root of the points: with 75 of them, half of what a member has at most, by 12 %.
const deviation = 1 / Math.sqrt(75)

test.each([0.001, 0.5, 1, 3, 10, 49, 50, 100, 1_000, 10_000])(
  'clients are spread evenly over instances that all have the weight %d',
  (weight) => {
    for (const count of [2, 3, 10, 32]) {
      const shares = sharesOf(Array.from({ length: count }, () => weight))
      expect(Math.max(...shares)).toBeLessThan(1 + 4 * deviation)
      expect(Math.min(...shares)).toBeGreaterThan(1 - 4 * deviation)
    }
  },
)

test('small weights are shares, as large ones are', () => {
  for (const share of sharesOf([4, 4, 8])) expect(Math.abs(share - 1)).toBeLessThan(4 * deviation)
  expect(choicesOf([4, 4, 8])).toEqual(choicesOf([2, 2, 4]))
})

test('an instance of next to no weight, beside others, has next to no clients', () => {
  const choices = choicesOf([0.5, 100, 100])
  expect(choices.filter((id) => id === 'shop-1').length).toBeLessThan(0.05 * keys.length)
})

test('from a weight of 50 on, clients stay where former versions had them', () => {
  const ring = new HashRing(hash, { virtualNodes: 150 })
  ;[50, 1, 20].forEach((weight, i) => ring.add(`shop-${i + 1}`, weight / 100))
  expect(choicesOf([50, 1, 20])).toEqual(keys.map((key) => ring.owner(key)))
})

/** In [0, 1), the same in each run. */
function seeded(seed: number): { float(): number } {
  let state = seed
  return {
    float: () => {
      state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
      return state / 2 ** 32
    },
  }
}

/** 500 requests a second for the instances that are there; of how long each takes, `latencyOf` decides. Returns how many each got in each second. */
function serve(
  seconds: number,
  instancesAt: (second: number) => readonly string[],
  latencyOf: (id: string, second: number) => number,
): Record<string, number>[] {
  const random = seeded(7)
  const latencies = new LatencyAverages()
  const ring = new HashRing(hash)
  const balancer = createBalancer('least-latency', { random, ring, sessionsOn: () => 0 })
  let underWay: { readonly id: string; readonly doneMs: number; readonly latencyMs: number }[] = []
  return Array.from({ length: seconds }, (_, second) => {
    const counts: Record<string, number> = {}
    for (let nowMs = second * 1_000; nowMs < (second + 1) * 1_000; nowMs += 2) {
      for (const each of underWay)
        if (each.doneMs <= nowMs) latencies.record(each.id, each.latencyMs, false, nowMs)
      underWay = underWay.filter(({ doneMs }) => doneMs > nowMs)
      const candidates = instancesAt(second).map((id) => {
        const load = underWay.filter((each) => each.id === id).length
        return { id, weight: 100, load, latencyMs: latencies.of(id, nowMs) }
      })
      const id = balancer.pick(candidates, '')?.id ?? ''
      counts[id] = (counts[id] ?? 0) + 1
      const latencyMs = latencyOf(id, second) * (0.5 + random.float())
      underWay.push({ id, doneMs: nowMs + latencyMs, latencyMs })
    }
    return counts
  })
}

test('least latency: a slow instance gets little, and its share once it is fast again', () => {
  const counts = serve(
    30,
    () => ['a', 'b', 'c', 'd'],
    (id, second) => (id === 'a' && second < 10 ? 200 : 20),
  )
  for (const { a = 0 } of counts.slice(1, 10)) expect(a).toBeLessThan(50)
  for (const { a = 0 } of counts.slice(20)) expect(a).toBeGreaterThan(80)
})

test('least latency: an instance that joins is neither flooded nor left out', () => {
  const counts = serve(
    10,
    (second) => (second < 5 ? ['a', 'b', 'c'] : ['a', 'b', 'c', 'd']),
    () => 20,
  )
  for (const { d = 0 } of counts.slice(5)) {
    expect(d).toBeGreaterThan(80)
    expect(d).toBeLessThan(200)
  }
})

test('least latency: one that fails quickly does not look fast', () => {
  const latencies = new LatencyAverages()
  for (let i = 0; i < 100; i++) {
    latencies.record('good', 20, false, i)
    latencies.record('failing', 1, true, i)
  }
  expect(latencies.of('failing', 100)).toBeGreaterThanOrEqual(latencies.of('good', 100))
  latencies.record('failing', 5_000, true, 100)
  expect(latencies.of('failing', 100)).toBe(5_000)
})
