import type { Log, LogCapabilities } from '../../../src/core/contracts/log.ts'
import type { Store } from '../../../src/core/contracts/store.ts'
import { storedOnceThrough } from '../../../src/testing/conformance/log-cases/faults.ts'
import { LogScene } from '../../../src/testing/conformance/log-scene.ts'
import type { TestBed } from '../register.ts'

/** The logs of one store on a bed. */
export function logBedOn(bed: TestBed): Promise<TestBed<Log>> {
  return clientBedOn(bed, (store) => store.openLog?.())
}

/** Clients that one store on a bed gives. A restart closes the store, and opens it anew. */
export async function clientBedOn<Client>(
  bed: TestBed,
  openClient: (store: Store) => Promise<Client> | undefined,
): Promise<TestBed<Client>> {
  let store = await bed.open()
  return {
    ...bed,
    open: () => openClient(store) ?? Promise.reject(new Error('the store has no such client')),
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
  await new LogScene(logs, capabilities).play((scene) =>
    storedOnceThrough(scene, async () => bed.restart?.()),
  )
}
