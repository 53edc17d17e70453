import type { Log } from '../../../src/contracts/log.ts'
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
