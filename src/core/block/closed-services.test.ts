import { expect, test } from 'vitest'
import { open } from '../../index.ts'

test('handles close twice, and closed services refuse reads and picks', async () => {
  await using althing = await open('memory:')
  const { locks, semaphores, elections, discovery, config, cron } = althing
  const balancer = await discovery.balancer('a')
  const handles = await Promise.all([
    locks.acquire('a'),
    locks.acquireAll(['b']),
    semaphores.acquire('a', { limit: 1 }),
    discovery.register({ service: 'a', address: '127.0.0.1:1' }),
  ])
  for (const handle of [...handles, ...handles]) await handle.close()
  const reads = () => [
    locks.list(),
    semaphores.list(),
    elections.candidates('a'),
    discovery.services(),
    config.list(),
    cron.list(),
  ]
  expect((await Promise.all(reads())).flat()).toEqual([])
  for (const service of [locks, semaphores, elections, discovery, config, cron]) await service.close()
  for (const read of await Promise.allSettled(reads()))
    expect(read).toMatchObject({ reason: { code: 'closed' } })
  expect(() => balancer.pick()).toThrow('closed')
})
