import assert from 'node:assert'
import { open } from 'althing'
import { type Scenario, simulate } from 'althing/testing/simulate'

/** Your service, unchanged. */
async function billOnce(): Promise<void> {
  const { locks, store } = await open('althing://db:7400')
  await locks.with('bill', { ttl: '5s' }, async () => {
    if (await store.get('billed')) return
    console.log('charging')
    await fetch('http://bank/charges', { method: 'POST' })
    await store.put('billed', true)
  })
}

const scenario: Scenario = async (sim) => {
  let charges = 0
  sim.serve('bank', () => Response.json(++charges))
  await Promise.all([sim.run('a', billOnce), sim.run('b', billOnce)])
  assert.equal(charges, 1)
}

await simulate(scenario).catch((failure: Error) => console.log(failure.message))
