import type { Althing } from 'althing'
import type { MapReduceJob, TaskContext } from 'althing/compute'
import { reject } from 'althing/transactions'
import { effectKey, isDeclined, isPrepaid } from './order.ts'

/** Short, so that the store reaches its steady size early in a run. */
const keepFor = '5m'
const patiently = { attempts: 100 }

const effect = (order: number, name: string) =>
  [{ op: 'put', key: effectKey(order, name), value: Buffer.from('1') }] as const

const countWords: MapReduceJob<string, string, number> = {
  map: (word, emit) => emit(word, 1),
  combine: (a, b) => a + b,
}
const invoice = (order: number, context: TaskContext): void => context.atEnd(effect(order, 'invoice'))

/** Starts the workers behind an order. Resolves with the function that takes one and returns its receipt. */
export async function takeOrders(althing: Althing): Promise<(order: number) => Promise<string>> {
  await althing.compute.work({ tasks: { invoice, countWords }, cpu: 8, memory: '8GiB' })
  const saga = orderSaga(althing)
  const receipts = await althing.ids.snowflake('receipts')
  const shop = althing.calls.to<{ 'GET /prices/{item}': { answer: number } }>('shop')
  const prices = althing.caches.open<number>('prices', {
    ttl: '20s',
    load: (item, { signal }) => shop.call('GET /prices/{item}', { params: { item }, signal }),
  })
  const policy = althing.resilience.policy('prices', {
    breaker: { shared: true },
    limit: { calls: 1_000, every: '1s', shared: true },
  })
  return (order) => {
    const signal = AbortSignal.timeout(30_000)
    return althing.transactions.once('order', { key: String(order), keepFor, signal }, async () => {
      // Ever new keys, as in a real shop.
      await policy.run(() => prices.get(String(order >> 2), { signal }))
      await saga.start(order, { id: String(order), keepFor, signal })
      return String(await receipts.nextAsync())
    })
  }
}

function orderSaga(althing: Althing) {
  const { transactions, queues, compute, locks, semaphores, bus } = althing
  const parcels = queues.open<number>('parcels', { ...patiently, perKey: { concurrency: 1 } })
  const refunds = queues.open<number>('refunds', patiently)
  refunds.process((job) => job.atEnd(effect(job.data, 'refund')))
  parcels.process(
    async (job) => {
      const { data: order, signal } = job
      await semaphores.with('ramps', { limit: 20, signal }, () =>
        locks.with(`parcels/${order}`, { signal }, () => bus.publish(`parcels.${order}`, order)),
      )
      job.atEnd(effect(order, 'parcel'))
    },
    { concurrency: 10 },
  )
  const account = transactions.storeParticipant<number>({
    prepare: async (data, sum) => data.put('paid', Number((await data.get('paid')) ?? 0) + sum),
    abort: async (data, sum) => data.put('paid', Number(await data.get('paid')) - sum),
  })
  const payment = transactions.coordinator('pay', { account, parcel: transactions.queueParticipant(parcels) })

  return transactions.open('order', async (saga, order: number) => {
    const id = String(order)
    const task = { ...patiently, id, keepFor, cpu: 0.01, memory: '1MiB' }
    await saga.step('invoice', () => compute.run('invoice', order, task), {
      ...patiently,
      compensate: async () => void (await refunds.add(order, { id })),
    })
    if (isDeclined(order)) throw reject('card declined')
    await saga.pointOfNoReturn()
    if (!isPrepaid(order))
      return saga.step('ship', async () => void (await parcels.add(order, { id, key: id })))
    // A coordinator that dies before its decision aborts. The shop then starts another transaction.
    for (let turn = 0, isPaid = false; !isPaid; turn++)
      isPaid = await saga.step(`pay ${turn}`, () =>
        payment.run({ account: 1, parcel: order }, { id: `${id}-${turn}`, keepFor }).then(
          () => true,
          (error) => (error.code === 'failed' ? false : Promise.reject(error)),
        ),
      )
  })
}
