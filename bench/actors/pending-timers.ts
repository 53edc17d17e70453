import { setTimeout as sleep } from 'node:timers/promises'
import type { Althing } from 'althing'
import type { Figure } from '../figure.ts'
import { formatNumber } from '../report.ts'
import { heapMebibytesInUse } from '../scale/heap-in-use.ts'

const fewCount = 1_000
const asleepMs = 5_000

/** A host's heap with `count` sleeping actors that have a timer each ("ours"), beside 1,000 ("peer"). The store must be in another process. */
export async function measureTimers({ actors }: Althing, count: number): Promise<Figure[]> {
  const agents = actors.open('agents', {
    state: {},
    methods: {
      plan: (self) => self.timers.set('follow-up', { after: '7d', method: 'pending' }),
      pending: async (self) => (await self.timers.list()).length,
    },
  })
  let next = 0
  const heapWith = async (total: number): Promise<number> => {
    const plan = async (): Promise<void> => {
      while (next < total) await agents.call(`a${next++}`, 'plan')
    }
    await Promise.all(Array.from({ length: 128 }, plan))
    for (const id of ['a0', `a${total - 1}`])
      if ((await agents.call(id, 'pending')) !== 1) throw new Error(`actor ${id} has no timer`)
    await sleep(asleepMs)
    return heapMebibytesInUse()
  }
  const host = await agents.host({ idle: '1s' })
  const few = await heapWith(fewCount)
  const many = await heapWith(count)
  await host.close()
  await agents.host({ idle: '1s' })
  return Object.entries({ 'the host that set them': many, 'its successor': await heapWith(count) }).map(
    ([whose, heap]) => ({
      name: `heap of ${whose}: ${formatNumber(count)} timers / 1,000`,
      unit: 'MiB',
      better: 'less',
      ours: [heap],
      peer: [few],
    }),
  )
}
