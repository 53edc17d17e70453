import { once } from 'node:events'
import { createServer } from 'node:http'
import { open, shutdown } from 'althing'

const althing = await open('memory:')
althing.queues.open('mails').process(async () => 'sent')
const server = createServer((_, response) => response.end('Hello!')).listen(0, '127.0.0.1')

const stop = shutdown({ althing, servers: [server] })

await once(server, 'listening')
console.log(await stop()) // { problems: [] }
