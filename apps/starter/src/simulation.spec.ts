// The shop in simulated processes that crash, pause and lose messages. A failure prints the seed that replays it.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { open } from 'althing'
import { type Scenario, simulate } from 'althing/testing/simulate'
import { Shop } from './shop.ts'

const url = 'althing://store:7400'
const orders = [1, 2, 3, 4].map((quantity) => ({ id: `order-${quantity}`, item: 'apples', quantity }))

const scenario: Scenario = async (sim) => {
  for (const name of ['worker-a', 'worker-b'])
    sim.start(name, async () => new Shop(await open(url)).startWorker())

  // After a crash, the customer sends all orders again.
  await sim.run('customer', async () => {
    const shop = new Shop(await open(url))
    for (const order of orders) await shop.place(order)
  })

  // Faults go on for a while. Then the workers get time to finish.
  await sim.sleep('10s')
  await sim.heal('3m')
  const { sold } = await sim.run('owner', async () => new Shop(await open(url)).salesOf('apples'))
  assert.equal(sold, 10, `10 apples were ordered, but ${sold} are counted`)
}

await test('every order counts exactly once, whatever fails', async () => {
  // Crashes alone hit the short moment between a commit and the end of its job more often.
  await simulate(scenario, { seeds: 12, faults: ['crash'] })
  await simulate(scenario, { seeds: 20 })
})
