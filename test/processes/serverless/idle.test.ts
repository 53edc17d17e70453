import { afterAll, expect, test } from 'vitest'
import { waitTimeoutMs } from '../../levels/level.ts'
import { eventually, pause } from '../support/eventually.ts'
import { removeScratchFolders } from '../support/scratch-folder.ts'
import { hostedShop } from './hosted-shop.ts'

afterAll(removeScratchFolders)

// The instance keeps running, since a frozen one could send nothing anyway.
test('an idle application with waiting runs sends no statement for five minutes', async () => {
  const { host, orders, post, executions, statements } = await hostedShop({ maxInstances: 1, freezes: false })
  await post('/orders', [
    { id: 'ended', hasChild: true },
    { id: 'waiting', waits: true },
    { id: 'sleeping', sleepMs: 86_400_000 },
  ])
  await eventually('all runs have ended or wait', () => executions().length >= 7 && host.isIdle)
  const before = await statements()
  expect(before).toBeGreaterThan(0)
  await pause(300_000)
  expect(await statements()).toBe(before)

  await post('/paid', ['waiting'])
  expect(await orders.result('waiting', { signal: AbortSignal.timeout(waitTimeoutMs) })).toHaveProperty(
    'mail',
  )
  expect(await statements()).toBeGreaterThan(before)
  expect([host.log, host.counts.starts]).toEqual([[], 1])
})
