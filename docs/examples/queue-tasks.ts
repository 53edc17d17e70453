import { open, reject, retryAfter } from 'althing'

const althing = await open('memory:')
const isMailServerBusy = () => false
const indexAll = async (pages: unknown[]): Promise<(Error | undefined)[]> => pages.map(() => undefined)

const mails = althing.queues.open<{ to: string }>('mails', {
  attempts: 5,
  backoff: { first: '10s', max: '5m' },
})
const worker = mails.process(({ data }) => {
  if (!data.to.includes('@')) throw reject('invalid address') // no more attempts
  if (isMailServerBusy()) throw retryAfter('10m', 'server busy')
  return `sent to ${data.to}`
})

const failed = await mails.add({ to: 'ada' })
await failed.result().catch(() => {})
for await (const job of mails.deadLetters()) console.log(job.state) // dead
await mails.replay({ id: failed.id, data: { to: 'ada@example.com' } })
console.log(await mails.result(failed.id)) // sent to ada@example.com

const mail = { to: 'bob@example.com' }
const reminder = await mails.add(mail, { delay: '5m' })
await mails.add(mail, { priority: 10 }) // higher runs first
await mails.repeat('digest', mail, { cron: '0 8 * * *', timeZone: 'Europe/Berlin' })

await mails.add(mail, { id: 'welcome-bob' })
const again = await mails.add(mail, { id: 'welcome-bob' })
console.log(again.isNew) // false

const search = althing.queues.open<{ page: number; text: string }>('search')
for (const text of ['H', 'He', 'Hello'])
  await search.debounce('page-7', { page: 7, text }, { delay: '200ms', maxDelay: '1m' })

search.processBatch(
  async (jobs) => {
    const errors = await indexAll(jobs.map((job) => job.data))
    for (const [i, job] of jobs.entries()) if (errors[i]) job.fail(errors[i])
  },
  { size: 500, wait: '100ms' },
)
await search.drained()

const invoices = althing.queues.open<number>('invoices', {
  concurrency: 20,
  rate: { max: 100, per: '1m' },
  perKey: { concurrency: 1 },
})
await invoices.add(7, { key: 'customer-42' })

const invoice = await invoices.writes(8)
await althing.store.transaction().thenPut('orders/8', { total: 30 }).include(invoice).commit()

invoices.process((job) => {
  job.atEnd(althing.store.transaction().thenPut(`invoices/${job.data}`, 'issued'))
})
await invoices.drained()
console.log((await althing.store.get('orders/8'))?.value, (await althing.store.get('invoices/8'))?.value)

const first = await mails.add(mail)
await mails.add(mail, { after: [first] })

console.log(await mails.cancel(reminder.id)) // true, unless the job had ended

await mails.pause()
for (const state of ['active', 'retrying', 'delayed', 'waiting'] as const)
  await althing.queues.overview.purge('mails', { state, key: 'campaign-7' })
await mails.resume()

await worker.close()
await althing.close()
