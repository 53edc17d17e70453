import { Althing, isAlthingError } from 'althing'
import { openClusterNode, openClusterStore } from 'althing/engines'
import {
  drawFaultPlan,
  FaultInjector,
  minorityOf,
  parseFaultClasses,
  Simulation,
} from 'althing/testing/world'

/** Your code: gives each order its own number. */
async function nextNumber({ locks, store }: Althing): Promise<number> {
  return locks.with('orders', { ttl: '1s' }, async (lock) => {
    const next = Number((await store.get('last'))?.value ?? 0) + 1
    await lock.txn(store.transaction().thenPut('last', next))
    return next
  })
}

/** Three workers take numbers for a virtual minute, and are paused now and then. */
async function run(seed: number): Promise<number[]> {
  const simulation = new Simulation({ seed })
  simulation.network.setBase({ delayMsMin: 50 })
  const server = { id: 1, address: 'server:7400' } // the name of a process is its host
  simulation.process('server', async (world) => {
    await openClusterNode({ world, id: 1, clusterId: 'test', members: [server] })
  })

  const numbers: number[] = []
  const workers = ['a', 'b', 'c'].map((name) =>
    simulation.process(name, async (world) => {
      const store = openClusterStore(world, { endpoints: [server.address], clusterId: 'test' })
      const althing = new Althing(store, world)
      for (let order = 0; order < 100; order++) {
        try {
          numbers.push(await nextNumber(althing))
        } catch (error) {
          // A pause may cost the lock. Any other error fails the run.
          if (!isAlthingError(error) || !['lost', 'stale-token', 'timeout'].includes(error.code)) throw error
        }
      }
    }),
  )

  const plan = drawFaultPlan(simulation.random('plan'), parseFaultClasses('pause'))
  new FaultInjector(simulation, { processes: workers, plan, rule: minorityOf(workers) }).start()
  await simulation.runUntil(60_000)
  return numbers
}

const failing: number[] = []
for (let seed = 1; seed <= 5; seed++) {
  const numbers = await run(seed)
  if (numbers.length === 0 || new Set(numbers).size < numbers.length) failing.push(seed)
}
console.log('failing seeds:', failing)
