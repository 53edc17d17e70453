import { open } from 'althing'

const althing = await open('memory:')
const mails = althing.queues.open<{ to: string }>('mails')

mails.process(async ({ data }) => `sent to ${data.to}`, { concurrency: 10 })

const job = await mails.add({ to: 'ada@example.com' })
console.log(await job.result()) // sent to ada@example.com
await althing.close()
