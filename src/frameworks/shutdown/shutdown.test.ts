import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2'
import { type AddressInfo, connect, type Server } from 'node:net'
import express from 'express'
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { type Althing, open, shutdown, type ShutdownOptions } from 'althing'
import { createMiddleware } from '../express/index.ts'

let althing: Althing
const never = new Promise<never>(() => {})
const clean = { problems: [] }

beforeEach(async () => {
  althing = await open('memory:', { accept: ['durable'] })
  vi.spyOn(althing.world.logger, 'log').mockImplementation(() => {})
  return () => althing.close()
})

async function portOf(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return (server.address() as AddressInfo).port
}

async function serving(handler: RequestListener, options: Partial<ShutdownOptions> = {}) {
  const server = createServer(handler)
  const stop = shutdown({ althing, servers: [server], signals: [], grace: '10m', ...options })
  const port = await portOf(server)
  return { server, stop, port, url: `http://127.0.0.1:${port}` }
}

/** One connection, as a pool keeps it. */
function connection(port: number) {
  const socket = connect(port, '127.0.0.1')
  onTestFinished(() => void socket.destroy())
  const ask = async (): Promise<string> => {
    socket.write('GET / HTTP/1.1\r\nhost: a\r\n\r\n')
    return String(await once(socket, 'data'))
  }
  return { socket, ask }
}

test('leaves the balancers, then finishes requests, then jobs, then closes', async () => {
  const order: string[] = []
  const [entered, answer, done] = [
    Promise.withResolvers<void>(),
    Promise.withResolvers<void>(),
    Promise.withResolvers<void>(),
  ]
  const queue = althing.queues.open('mails')
  const app = express()
    .use(createMiddleware({ althing, health: {} }))
    .get('/', async (_, response) => {
      entered.resolve()
      await answer.promise
      // Workers still take jobs while requests run.
      order.push(String(await (await queue.add('quick')).result()))
      response.send('ok')
    })
  const { stop, url, server } = await serving(app, {
    drain: [() => done.resolve()],
    close: [{ close: () => order.push('app') }, () => order.push('database')],
  })
  const worker = queue.process(
    async ({ data }) => {
      if (data === 'quick') return 'request'
      await done.promise
      // nestjs/bull 2069: a job could not add jobs during a shutdown.
      await althing.queues.open('next').add(1)
      return order.push('job')
    },
    { concurrency: 2 },
  )
  await queue.add('slow')
  await althing.discovery.register({ service: 'shop', address: '127.0.0.1:1' })
  const asked = fetch(url)
  await entered.promise
  await expect.poll(() => worker.active).toBe(1)

  const stopped = stop()
  await expect.poll(() => server.listening).toBe(false)
  expect(await althing.discovery.instances('shop')).toMatchObject([{ state: 'draining' }])
  answer.resolve()

  expect((await asked).headers.get('connection')).toBe('close')
  expect(await stopped).toEqual(clean)
  expect(order).toEqual(['request', 'job', 'app', 'database'])
  expect(stop()).toBe(stopped)
  await expect(althing.store.get('a')).rejects.toMatchObject({ code: 'closed' })
})

test('is not ready during the delay, and goes on serving', async () => {
  const app = express()
    .use(createMiddleware({ althing, health: {} }))
    .get('/', (_, response) => response.send('ok'))
  const { stop, url } = await serving(app, { delay: '1s' })
  const pause = Promise.withResolvers<() => void>()
  const { timers } = althing.world
  const after = timers.after.bind(timers)
  vi.spyOn(timers, 'after').mockImplementation((ms, callback, isAwaited) => {
    if (ms !== 1_000 || isAwaited !== true) return after(ms, callback, isAwaited)
    pause.resolve(callback)
    return { cancel() {} }
  })
  const stopped = stop()
  const endDelay = await pause.promise
  expect([(await fetch(`${url}/readyz`)).status, (await fetch(url)).status]).toEqual([503, 200])
  endDelay()
  expect(await stopped).toEqual(clean)
})

// gajus/http-terminator 48: pooled connections were reset.
test('answers a request on an idle connection after the listener has closed', async () => {
  const { stop, port, server } = await serving((_, response) => response.end('ok'))
  const { ask } = connection(port)
  expect(await ask()).toContain('Connection: keep-alive')
  const stopped = stop()
  while (server.listening) await new Promise(setImmediate)
  expect(await ask()).toMatch(/200 OK[^]*Connection: close/)
  expect(await stopped).toEqual(clean)
})

test('answers the connections that wait to be accepted', async () => {
  const { stop, port } = await serving((_, response) => response.end('ok'))
  const answers = Array.from({ length: 30 }, () => connection(port).ask())
  const stopped = stop()
  for (const answer of await Promise.all(answers)) expect(answer).toContain('200 OK')
  expect(await stopped).toEqual(clean)
})

test('sends all of a large answer to a client that reads late', async () => {
  const body = Buffer.alloc(32 * 1024 * 1024)
  const { stop, url, server } = await serving((_, response) => response.end(body))
  const response = await fetch(url)
  const stopped = stop()
  await expect.poll(() => server.listening).toBe(false)
  await new Promise((resolve) => setTimeout(resolve, 1_100))
  expect((await response.arrayBuffer()).byteLength).toBe(body.length)
  expect(await stopped).toEqual(clean)
})

// expressjs/express 4789: close() waited for hours.
test('does not wait for idle connections, streams of events or WebSockets', async () => {
  const { stop, url, port, server } = await serving((_, response) => {
    response.writeHead(200, { 'Content-Type': 'text/event-stream' }).write('data: 1\n\n')
  })
  new WebSocketServer({ server }).on('connection', (socket, { url: path }) => {
    if (path === '/polite') stop.signal.addEventListener('abort', () => socket.close(1001))
  })
  const sockets = ['polite', 'other'].map((path) => new WebSocket(`ws://127.0.0.1:${port}/${path}`))
  await Promise.all(sockets.map((socket) => once(socket, 'open')))
  const codes = Promise.all(sockets.map(async (socket) => (await once(socket, 'close'))[0] as number))
  const events = (await fetch(url)).text().catch(() => 'ended')
  const silent = once(connection(port).socket, 'close')

  expect(await stop()).toEqual(clean)
  expect([await codes, await events]).toEqual([[1001, 1006], 'ended'])
  await silent
})

test('finishes the streams of HTTP/2, and ends its sessions', async () => {
  const answer = Promise.withResolvers<void>()
  const server = createHttp2Server((_, response) => void answer.promise.then(() => response.end('ok')))
  const stop = shutdown({ althing, servers: [server], signals: [], grace: '10m' })
  const client = connectHttp2(`http://127.0.0.1:${await portOf(server)}`)
  const stream = client.request()
  await once(server, 'request')
  const stopped = stop()
  await once(client, 'goaway')
  answer.resolve()
  expect(String(await once(stream, 'data'))).toBe('ok')
  expect(await stopped).toEqual(clean)
})

test('when the grace time runs out, it cuts what is left and says so', async () => {
  const closed = vi.fn()
  const { stop, url, server } = await serving(() => {}, { grace: '300ms', close: [closed] })
  const began = Promise.withResolvers<AbortSignal>()
  const queue = althing.queues.open('mails')
  queue.process(({ signal }) => (began.resolve(signal), never))
  await queue.add(1)
  const asked = fetch(url).catch(() => 'cut')
  const [signal] = await Promise.all([began.promise, once(server, 'request')])

  const { problems } = await stop()
  expect(problems[0]).toMatch(/^the grace time of 300 ms ran out; not finished: requests \(1\)/)
  expect([await asked, signal.aborted, closed.mock.calls.length]).toEqual(['cut', true, 1])
})

test('a step that throws or hangs does not stop the later ones', async () => {
  const last = vi.fn()
  const fail = (): never => {
    throw new Error('broken')
  }
  const stop = shutdown({
    althing,
    signals: [],
    grace: '1s',
    drain: [fail],
    close: [fail, () => never, last],
  })
  expect((await stop()).problems).toEqual(
    expect.arrayContaining([
      expect.stringMatching(/^drain\[0\] failed: .*broken/),
      expect.stringMatching(/^close\[0\] failed: .*broken/),
      'close[1] did not end in time',
    ]),
  )
  expect(last).toHaveBeenCalledOnce()
  await expect(althing.store.get('a')).rejects.toMatchObject({ code: 'closed' })
})

/** Each starts `work` once, as a handler of its block. */
const handlers: Record<string, (work: () => Promise<void>) => Promise<unknown>> = {
  async 'a cron run'(run) {
    await althing.cron.schedule({ name: 'a', schedule: '@yearly', run })
    await althing.cron.runNow('a')
  },
  async 'a message of the bus'(work) {
    await althing.bus.subscribe('a', work)
    await althing.bus.publish('a', 1)
  },
  async 'a message of a topic'(work) {
    const topic = althing.topics.open('a')
    const consumer = topic.consume('group')
    void (async () => {
      for await (const _ of consumer) await work()
    })()
    await consumer.ready
    await topic.publish(1)
  },
}

test.each(Object.entries(handlers))('waits for %s, without a server', async (_, start) => {
  const began = Promise.withResolvers<void>()
  const stop = shutdown({ althing, signals: [], grace: '10m' })
  let stored: unknown
  await start(async () => {
    began.resolve()
    await once(stop.signal, 'abort')
    await new Promise((resolve) => setTimeout(resolve, 100))
    stored = await althing.store.put('done', 1)
  })
  await began.promise
  expect(await stop()).toEqual(clean)
  expect(stored).toBeDefined()
})

test('stop() removes its listeners for signals', async () => {
  const before = process.listenerCount('SIGTERM')
  const stop = shutdown({ althing })
  expect(process.listenerCount('SIGTERM')).toBe(before + 1)
  await stop()
  expect(process.listenerCount('SIGTERM')).toBe(before)
})

test.each([
  [{ althing: undefined }, /althing/],
  [{ servers: [express()] }, /servers\[0\].*app\.listen/],
  [{ app: express() }, /app.*pass `servers`/],
  [{ servers: createServer() }, /servers.*an array/],
  [{ close: [undefined] }, /close\[0\]/],
  [{ delay: '30s' }, /delay.*shorter than grace/],
  [{ signals: ['SIGKILL'] }, /signals\[0\]/],
  [{ timeout: 1 }, /timeout is not an option/],
])('refuses wrong options (%#)', (options, message) => {
  expect(() => shutdown({ althing, ...options } as never)).toThrow(message)
})

test('finishes a stream of events that answers a POST', async () => {
  const rest = Promise.withResolvers<void>()
  const { stop, url } = await serving((request, response) => {
    response.writeHead(200, { 'content-type': 'text/event-stream' }).write('data: 1\n\n')
    if (request.method === 'POST') void rest.promise.then(() => response.end('data: 2\n\n'))
  })
  const answer = await fetch(url, { method: 'POST' })
  const stopped = stop()
  // Feeds are closed after one second.
  setTimeout(rest.resolve, 1_300)
  expect([await answer.text(), await stopped]).toEqual(['data: 1\n\ndata: 2\n\n', clean])
})

test('lets an answer for useChat finish, and hands over one that still waits', async () => {
  const { stop, url } = await serving(
    (request, response) => void althing.bus.live(`a${request.url}`).sse(request, response, { format: 'ai' }),
    { grace: '6s' },
  )
  const ask = (path: string) => fetch(url + path, { method: 'POST' })
  const answers = [await ask('/ends'), await ask('/waits')].map((each) => each.text().catch(() => 'closed'))
  setTimeout(() => void althing.bus.live('a/ends').end(), 1_300)
  expect(await Promise.all([stop(), ...answers])).toEqual([
    clean,
    expect.stringContaining('[DONE]'),
    'closed',
  ])
})

test('names the requests and jobs that it cut', async () => {
  const { stop, url } = await serving((_, response) => response.write('a'), { grace: '300ms' })
  const queue = althing.queues.open('mails')
  await queue.add(1, { id: 'to/ada' })
  await queue.receive()
  await fetch(`${url}/chat?token=secret`, { method: 'POST' })
  const { cut, problems } = await stop()
  expect(cut).toEqual([
    { block: 'http', name: 'requests', ids: ['POST /chat'] },
    { block: 'queues', name: 'mails', ids: ['to/ada'] },
  ])
  expect(problems).toContain("interrupted in queues 'mails': to/ada")
})
