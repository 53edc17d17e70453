import type { Log, LogCapabilities } from '../../../src/contracts/log.ts'
import { storedOnceThrough } from '../../../src/testing/conformance/log-cases/faults.ts'
import { LogScene } from '../../../src/testing/conformance/log-scene.ts'
import type { TestBed } from '../register.ts'

/** The logs of one store on a bed. A restart closes the store, and opens it anew. */
export async function logBedOn(bed: TestBed): Promise<TestBed<Log>> {
  let store = await bed.open()
  return {
    ...bed,
    open: () => store.openLog?.() ?? Promise.reject(new Error('the store has no log')),
    restart: async () => {
      await store.close()
      await bed.restart?.()
      store = await bed.open()
    },
    [Symbol.asyncDispose]: async () => {
      await store.close()
      await bed[Symbol.asyncDispose]()
    },
  }
}

/** Restarts the server under open logs, which the suite's own restart does not. Closes the bed. */
export async function killInMiddleOfAppends(bed: TestBed, capabilities: LogCapabilities): Promise<void> {
  await using logs = await logBedOn(bed)
  await LogScene.play(logs, capabilities, (scene) => storedOnceThrough(scene, async () => bed.restart?.()))
}
