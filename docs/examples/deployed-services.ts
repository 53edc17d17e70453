import { once } from 'node:events'
import { open } from 'althing'
import type { TaskContext } from 'althing/compute'

const althing = await open('memory:')
const mails = althing.queues.open<string>('mails')

async function mailer(_: unknown, { signal }: TaskContext) {
  const worker = mails.process(({ data }) => `sent to ${data}`)
  await once(signal, 'abort')
  await worker.drain()
}

await althing.compute.work({ tasks: { mailer } })
await althing.compute.deploy('mailers', 'mailer', {
  instances: { min: 0, max: 10 },
  scale: { by: 'queue', queue: 'mails', target: 100 },
})

const job = await mails.add('ada')
console.log(await job.result()) // sent to ada
await althing.close()
