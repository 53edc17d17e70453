import { expect, test } from 'vitest'
import { effort } from '../../../../test/levels/level.ts'
import { open } from '../../../blocks/althing.ts'
import { type Scenario, simulate } from './index.ts'

const accept = ['linearizable', 'lease-survives-failover', 'fencing', 'durable'] as const

const recurring: Scenario = async (sim) => {
  const { cron, queues, actors } = await open('redis://cache', { accept, timeout: '1m' })
  const ran = new Set<string>()
  const queue = queues.open<null>('ticks')
  queue.process(() => void ran.add('job'))
  const clocks = actors.open('clocks', {
    state: {},
    timeout: '1m',
    methods: { arm: (self) => self.timers.set('tick', { every: '2s' }), tick: () => void ran.add('timer') },
  })
  await clocks.host()
  await cron.schedule({ name: 'ticks', every: '2s', overlap: 'allow', run: () => void ran.add('cron') })
  for (let round = 0; round < 10; round++) {
    await queue.repeat('tick', null, { every: '2s' })
    // A failover can bring back a host's former listing, which then lasts for its lease's TTL.
    await clocks.call('a', 'arm')
    await sim.sleep('2s')
  }
  await sim.heal('45s')
  ran.clear()
  await sim.sleep('5s')
  // A failover may lose the registration itself.
  if ((await cron.list()).length === 0) ran.add('cron')
  expect([...ran].toSorted()).toEqual(['cron', 'job', 'timer'])
}

test('recurring work continues after a failover has lost its last writes', async () => {
  const { faults } = await simulate(recurring, { seeds: effort(2, 4), faults: ['failover'] })
  expect(faults.failover).toBeGreaterThan(0)
})

test('the id of a lease that a failover has lost is not granted again', async () => {
  const grants: Scenario = async (sim) => {
    const { raw } = await open('redis://cache', { accept, timeout: '1m' })
    const leases = []
    for (let i = 0; i < 30; i++) {
      const { lease } = await raw.grantLease({ ttlMs: 60_000 })
      leases.push(lease)
      await raw.txn({ then: [{ op: 'put', key: `/${i}`, value: new Uint8Array(1) }] })
      await sim.sleep('100ms')
    }
    expect(new Set(leases).size).toBe(leases.length)
  }
  const { faults } = await simulate(grants, { seeds: 4, faults: ['failover'] })
  expect(faults.failover).toBeGreaterThan(0)
})
