import { setTimeout as sleep } from 'node:timers/promises'
import { type Althing, open } from 'althing'
import { reject, type WorkflowContext } from 'althing/transactions'

const parkedCount = 10
const prefix = '/althing/transactions/'

async function order(saga: WorkflowContext, isBroken: boolean): Promise<void> {
  await saga.pointOfNoReturn()
  await (isBroken ? saga.step('ship', () => Promise.reject(reject('no address'))) : saga.waitFor('delivered'))
}

/** Starts one waiting workflow, and copies its record. Starting each would take a quarter of an hour. */
async function fill(url: string, count: number): Promise<void> {
  {
    await using althing = await open(url)
    const orders = althing.workflows.open('order', order)
    await orders.start(false, { id: '0' })
    while ((await orders.status('0')).steps.length === 0) await sleep(50)
  }
  await using althing = await open(url, { timeout: '1m' })
  const { raw } = althing
  const value = (await raw.range({ key: `${prefix}open/order/0` })).kvs[0]?.value as Uint8Array
  for (let from = 1; from < count; from += 2_000) {
    const keys = Array.from(
      { length: Math.min(2_000, count - from) },
      (_, i) => `${prefix}open/order/${from + i}`,
    )
    await Promise.all(keys.map((key) => raw.txn({ then: [{ op: 'put', key, value }] })))
  }
}

async function isIndexBuilt({ raw }: Althing): Promise<boolean> {
  const [kv] = (await raw.range({ key: `${prefix}index-repair` })).kvs
  return kv !== undefined && Buffer.from(kv.value).includes('"isBuilt":true')
}

/** A store with `count` unfinished workflows, of which ten are parked, and the search that finds those. */
export async function openParkedSearch(url: string, count: number) {
  await fill(url, count - parkedCount)
  const althing = await open(url, { timeout: '1m' })
  const orders = althing.workflows.open('order', order)
  for (let i = 0; i < parkedCount; i++) {
    const { id } = await orders.start(true, { id: `${i}-parked` })
    while ((await orders.status(id)).parked === undefined) await sleep(20)
  }
  while (!(await isIndexBuilt(althing))) await sleep(200)
  const search = async (): Promise<void> => {
    const { runs: found, cursor } = await althing.workflows.search({ state: 'parked' })
    if (found.length !== parkedCount || cursor !== undefined)
      throw new Error(`the search found ${found.length} of ${parkedCount} workflows`)
  }
  return { search, [Symbol.asyncDispose]: () => althing.close() }
}
