// One instance of a shop that uses every block. Argument: the store's URL. Any error that is not Althing's own ends it.
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout } from 'node:timers/promises'
import { annotate, isAlthingError, open, trace } from 'althing'
import { WebSocketServer } from 'ws'
import { chores } from './chores.ts'
import { takeOrders } from './take-orders.ts'

const say = (event: object): void => void process.stdout.write(`${JSON.stringify(event)}\n`)

function failed(what: string, error: unknown): void {
  // In an outage, `await using` fails twice: in its block, and while it gives up what it holds.
  if (error instanceof Error && 'suppressed' in error && 'error' in error) {
    failed(what, error.suppressed)
    return failed(what, error.error)
  }
  if (!isAlthingError(error)) throw error
  say({ event: 'failed', what: `${what}: ${error.code}`, message: error.message })
}

// All traces are kept, and those of orders are large, so that the nodes' room for them fills early in a run.
const basket = Object.fromEntries(
  Array.from({ length: 10 }, (_, item) => [`item.${item}`, 'x'.repeat(4_000)]),
)
const althing = await open(process.argv[2] ?? '', {
  traces: { service: 'shop', share: 1 },
  logs: true,
})
const takeOrder = await takeOrders(althing)
await althing.config.open('shop').ready
await althing.bus.reply('echo', ({ data }) => data)
await althing.bus.subscribe('parcels.*', () => undefined)
await althing.cron.schedule({ name: 'report', schedule: '* * * * *', run: () => 'written' })
const chat = althing.sessions.open('chat', {
  durable: true,
  state: () => ({ count: 0 }),
  receive: (session, data) => session.send([++session.state.count, data]),
})

const server = createServer((request, response) => {
  const [, kind, number] = (request.url ?? '').split('/')
  if (kind !== 'orders') return void response.setHeader('content-type', 'application/json').end('3')
  trace('order', () => {
    annotate(basket)
    return takeOrder(Number(number))
  }).then(
    (receipt) => response.end(receipt),
    (error: unknown) => {
      failed('order', error)
      response.writeHead(503).end()
    },
  )
})
new WebSocketServer({ server }).on('connection', (socket) => chat.accept(socket))
await once(server.listen(0, '127.0.0.1'), 'listening')
const { port } = server.address() as AddressInfo
await althing.discovery.register({ service: 'shop', address: `127.0.0.1:${port}` })
say({ event: 'open' })

for (;;) {
  for (const [what, chore] of Object.entries(chores)) {
    await chore(althing, randomUUID(), AbortSignal.timeout(120_000)).then(
      () => say({ event: 'done', what }),
      (error: unknown) => failed(what, error),
    )
    await setTimeout(1_000)
  }
}
