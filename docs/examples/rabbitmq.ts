import { open } from 'althing'
import { rabbit } from 'althing/messaging'

const althing = await open('memory:')
const mails = althing.queues.open<{ to: string }>('mails')

const url = process.env['RABBITMQ_URL'] ?? 'amqp://localhost'
await althing.queues.bridge({ from: rabbit(url, { queue: 'mails' }), to: mails })

const job = await mails.receive()
console.log(job?.data.to) // ada@example.com
await job?.ack()
await althing.close()
