import { strict as check } from 'node:assert'
import type { Store } from '../../../core/contracts/store.ts'
import { concurrentRun } from '../concurrent-run.ts'
import { type Cases, proving } from '../conformance-case.ts'
import type { Scene } from '../scene.ts'

async function judged(scene: Scene, stores: readonly Store[], during?: () => Promise<void>): Promise<void> {
  const run = await concurrentRun({
    stores,
    world: scene.world,
    seed: 1,
    ...(during === undefined ? {} : { during, callsPerClient: 20 }),
  })
  for (const { result, shortest = [] } of [run.keys, run.txns]) {
    const history = shortest.map((operation) => JSON.stringify(operation)).join('\n')
    check.equal(result.verdict, 'ok', `${result.violation?.message ?? result.reason}\n${history}`)
  }
}

async function severalClients(scene: Scene): Promise<Store[]> {
  const stores: Store[] = []
  for (let n = 0; n < 4; n++) stores.push(await scene.open())
  return stores
}

/** Cases that check whole histories of concurrent calls. */
export const concurrencyCases: Cases = proving('linearizable', {
  'calls at the same time are linearizable: single keys, and transactions over several': (scene) =>
    judged(scene, [scene.store]),
  'calls of several clients are linearizable': {
    needs: ['clients'],
    play: async (scene) => judged(scene, await severalClients(scene)),
  },
  'calls are linearizable through a change of leader': {
    needs: ['clients', 'failover'],
    play: async (scene) => judged(scene, await severalClients(scene), () => scene.failover()),
  },
  'calls are linearizable through a restart': {
    needs: ['clients', 'restart'],
    play: async (scene) => judged(scene, await severalClients(scene), () => scene.restart()),
  },
})
