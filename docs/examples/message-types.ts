import { open } from 'althing'
import { messageType } from 'althing/messaging'
import { z } from 'zod'

const althing = await open('memory:')

// A program of last year
const first = messageType('order.placed', { schema: z.object({ total: z.number() }) })
await althing.queues.open('orders', { type: first }).add({ total: 7 })

// The program of today
const second = messageType('order.placed', {
  version: 2,
  schema: z.object({ total: z.number(), currency: z.string() }),
  from: { 1: (old) => ({ ...old, currency: 'EUR' }) },
})
const job = await althing.queues.open('orders', { type: second }).receive()
console.log(job?.data) // { total: 7, currency: 'EUR' }
await job?.ack()
await althing.close()
