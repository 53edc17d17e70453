import { expect } from 'vitest'
import type { QueueLimits } from '../../../src/core/contracts/job-store.ts'
import type { Scene } from './scene.ts'

/** Each client adds jobs under a key of its own, while all of them claim. `disturb` is called with calls in flight. */
export async function race(clients: readonly Scene[], limits: QueueLimits, each: number, disturb = () => {}) {
  const [first] = clients as [Scene]
  await first.configure({ limits })
  const total = clients.length * each
  const started: string[] = []
  const held = new Map<string, string>()
  const produce = async (client: Scene, i: number) => {
    for (let n = 0; n < each; n++) {
      const adding = client.add({ id: `${i}-${n}`, key: limits.perKey && `k${i}` })
      if (n === 3 + i) setImmediate(disturb)
      expect(await adding).toEqual([`${i}-${n}`])
    }
  }
  const work = async (client: Scene, i: number) => {
    while (started.length < total) {
      const { jobs } = await client.claim(3, `w${i}`)
      for (const { id, key } of jobs) {
        if (limits.perKey !== undefined) expect([...held.values()]).not.toContain(key)
        expect(held.set(id, key).size).toBeLessThanOrEqual(limits.concurrency ?? total)
        started.push(id)
      }
      await new Promise((resolve) => setTimeout(resolve, 2))
      for (const { id } of jobs) held.delete(id)
      const ends = jobs.map(({ id, delivery }) => ({ id, ifDelivery: delivery, state: 'removed' }) as const)
      if (ends.length > 0) expect(await client.change(...ends)).not.toContain(false)
    }
  }
  await Promise.all([...clients.map(produce), ...clients.map(work)])
  expect(new Set(started).size).toBe(started.length)
  if (limits.perKey !== undefined)
    expect(started.filter((id) => id.startsWith('0-'))).toEqual(
      Array.from({ length: each }, (_, n) => `0-${n}`),
    )
  expect(await first.status()).toMatchObject({
    counts: { waiting: 0, active: 0 },
    totals: { added: total, completed: total },
  })
}
