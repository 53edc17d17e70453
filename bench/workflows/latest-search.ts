import { setTimeout as sleep } from 'node:timers/promises'
import { type Althing, open } from 'althing'
import { reject, type WorkflowContext } from 'althing/workflows'

const prefix = '/althing/transactions/'
const runsPerKey = 100
const perCommit = 100

async function order(workflow: WorkflowContext, fails: boolean): Promise<void> {
  await workflow.step('ship', async () => (fails ? await Promise.reject(reject('no address')) : 1))
}

async function textOf({ raw }: Althing, key: string): Promise<string> {
  return Buffer.from((await raw.range({ key: prefix + key })).kvs[0]?.value ?? []).toString()
}

/** Copies two real runs, without entries, as an earlier release leaves them. Each key has 100, and 15 of those have failed. */
async function fill(url: string, count: number): Promise<void> {
  await using althing = await open(url, { timeout: '1m' })
  const orders = althing.workflows.open('order', order)
  const records: { atMs: number }[] = []
  for (const fails of [false, true]) {
    await orders.run(fails, { id: 'model' }).catch(() => {})
    records.push(JSON.parse(await textOf(althing, 'ended/order/model')) as { atMs: number })
    await orders.erase('model')
  }
  await althing.workflows.drain()
  const keyCount = Math.ceil(count / runsPerKey)
  const put = (i: number) => {
    const record = records[Number(Math.floor(i / keyCount) % 7 === 0)] as { atMs: number }
    const turn = { key: `customer-${i % keyCount}`, job: '' }
    const value = Buffer.from(
      JSON.stringify({ ...record, turn, atMs: record.atMs - count + i, isListed: undefined }),
    )
    return { op: 'put', key: `${prefix}ended/order/${(i * 7_919) % 1_000_003}`, value } as const
  }
  for (let from = 0; from < count; from += perCommit)
    await althing.raw.txn({ then: Array.from({ length: perCommit }, (_, i) => put(from + i)) })
}

/** A store with `count` ended runs, which a worker has indexed, and searches for 20 or 10 of them. */
export async function openLatestSearch(url: string, count: number) {
  await fill(url, count)
  const althing = await open(url, { timeout: '1m' })
  althing.workflows.open('order', order)
  while (!(await textOf(althing, 'list-repair')).includes('"isBuilt":true')) await sleep(500)
  let calls = 0
  const search = (hasKey: boolean, limit: number, state?: 'failed') => async (): Promise<void> => {
    const key = hasKey ? `customer-${calls++ % Math.ceil(count / runsPerKey)}` : undefined
    const { runs } = await althing.workflows.search({ key, state, limit, order: 'newest' })
    if (runs.length !== limit) throw new Error(`the search found ${runs.length} of ${limit} runs`)
  }
  const searches = {
    "one key's 20 newest": search(true, 20),
    "one key's 10 newest failed": search(true, 10, 'failed'),
    'the 20 newest': search(false, 20),
    'the 20 newest failed': search(false, 20, 'failed'),
  }
  return { searches, [Symbol.asyncDispose]: () => althing.close() }
}
