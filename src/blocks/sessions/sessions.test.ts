import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { waitFor } from '../../../test/levels/wait-for.ts'
import { SessionSocket } from './client/session-socket.ts'
import { operationsChannel, type TracedOperation } from '../../core/contracts/tracing.ts'
import { type Althing, open } from '../althing.ts'
import type { OperationContext } from '../../core/block/operation.ts'
import { operations } from './session-operations.ts'
import { closeCodes, maxInFlight, maxMessageCharacters } from './session-protocol.ts'
import type { Session, Sessions, SessionsOptions } from './session-types.ts'

interface Count {
  count: number
}

const counting: SessionsOptions<Count> = {
  state: () => ({ count: 0 }),
  receive: (session, data) => {
    session.state.count += 1
    session.send(`${session.state.count}: ${String(data)}`)
  },
}

const endings: (() => unknown)[] = []

afterEach(async () => {
  for (const end of endings.splice(0).reverse()) await end()
})

async function openStore(): Promise<Althing> {
  const althing = await open('memory:')
  endings.push(() => althing.close())
  return althing
}

/** Where clients connect, whichever worker has them now. */
class Entrance {
  readonly #server = new WebSocketServer({ port: 0, host: '127.0.0.1' })
  worker: Sessions<Count> | undefined
  user: string | undefined

  static async open(worker?: Sessions<Count>): Promise<Entrance> {
    const entrance = new Entrance()
    entrance.worker = worker
    await once(entrance.#server, 'listening')
    endings.push(() => {
      entrance.breakAll()
      entrance.#server.close()
    })
    entrance.#server.on('connection', (socket, request) => {
      if (entrance.worker === undefined) socket.terminate()
      else entrance.worker.accept(socket, { user: entrance.user, request })
    })
    return entrance
  }

  get url(): string {
    return `ws://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  breakAll(): void {
    for (const client of this.#server.clients) client.terminate()
  }

  connect(headers = {}): { socket: SessionSocket; heard: unknown[]; seen: string[] } {
    class Client extends WebSocket {
      constructor(url: string) {
        super(url, { headers })
      }
    }
    const socket = new SessionSocket(this.url, { WebSocket: Client })
    const heard: unknown[] = []
    const seen: string[] = []
    socket.addEventListener('message', ({ data }) => heard.push(data))
    for (const type of ['open', 'restart', 'close'] as const)
      socket.addEventListener(type, () => seen.push(type))
    endings.push(() => socket.close())
    return { socket, heard, seen }
  }

  /** Frames by hand. */
  async connectPlainly(): Promise<{
    socket: WebSocket
    frames: Record<string, unknown>[]
    closed: Promise<number>
  }> {
    const socket = new WebSocket(this.url)
    const frames: Record<string, unknown>[] = []
    socket.on('message', (data) => frames.push(JSON.parse(String(data)) as Record<string, unknown>))
    const closed = once(socket, 'close').then(([code]) => code as number)
    await once(socket, 'open')
    return { socket, frames, closed }
  }

  async openPlainly(session?: string, received = 0) {
    const plain = await this.connectPlainly()
    plain.socket.send(JSON.stringify({ type: 'open', version: 1, session, received }))
    await until(() => expect(plain.frames[0]).toMatchObject({ type: 'opened' }))
    const [opened] = plain.frames
    return { ...plain, secret: opened?.['session'] as string, isNew: opened?.['isNew'] }
  }
}

const until = (look: () => void) => vi.waitFor(look, { timeout: 20_000, interval: 5 })
const message = (number: number, data: unknown) => JSON.stringify({ type: 'message', number, data })
const numbered = (from: number, to: number) =>
  Array.from({ length: to - from + 1 }, (_, i) => `${from + i}: ${from + i}`)

describe('sessions', () => {
  test('go on with the next worker, and no message is lost or comes twice', async () => {
    const { sessions } = await openStore()
    const first = sessions.open('chat', counting)
    const entrance = await Entrance.open(first)
    const { socket, heard, seen } = entrance.connect()
    for (let n = 1; n <= 20; n++) socket.send(n)
    await until(() => expect(heard).toHaveLength(20))
    entrance.worker = sessions.open('chat', counting)
    for (let n = 21; n <= 40; n++) socket.send(n)
    const draining = first.drain({ over: 0 })
    for (let n = 41; n <= 60; n++) socket.send(n)
    expect(await draining).toEqual({ moved: 1, lost: 0 })
    await until(() => expect(heard).toHaveLength(60))
    expect(heard).toEqual(numbered(1, 60))
    expect(seen).toEqual(['open'])
  })

  test('a total of NaN does not start again from zero on the next worker', async () => {
    const { sessions } = await openStore()
    const first = sessions.open('chat', { ...counting, state: () => ({ count: Number.NaN }) })
    const entrance = await Entrance.open(first)
    const { socket, heard, seen } = entrance.connect()
    await until(() => expect(seen).toEqual(['open']))
    entrance.worker = sessions.open('chat', counting)
    await first.drain({ over: 0 })
    socket.send('a')
    await until(() => expect(heard).toHaveLength(1))
    expect(heard).toEqual(['NaN: a'])
  })

  test('a date in the state reaches the next worker as a date', async () => {
    await using althing = await open('memory:')
    const first = althing.sessions.open('chat', {
      ...counting,
      state: () => ({ count: 0, since: new Date(0) }),
    })
    const entrance = await Entrance.open(first)
    const { socket, heard, seen } = entrance.connect()
    await until(() => expect(seen).toEqual(['open']))
    entrance.worker = althing.sessions.open('chat', {
      ...counting,
      receive: (session) => session.send(Reflect.get(session.state, 'since') instanceof Date),
    })
    await first.drain({ over: 0 })
    socket.send('a')
    await until(() => expect(heard).toEqual([true]))
  })

  test('a shutdown waits for a slow message, and then hands its session over', { tags: 'long' }, async () => {
    const althing = await openStore()
    const receive = vi.fn(async (session: Session<Count>) => {
      await new Promise((resolve) => setTimeout(resolve, 5_500))
      session.send('done')
    })
    const worker = althing.sessions.open('chat', { ...counting, receive })
    const { socket, heard } = (await Entrance.open(worker)).connect()
    socket.send(1)
    await until(() => expect(receive).toHaveBeenCalled())
    expect(await althing.drain({ grace: '1m' })).toEqual({ unfinished: [] })
    expect([...worker]).toEqual([])
    await until(() => expect(heard).toEqual(['done']))
  })

  test('a worker that a client comes to asks the owner for its session', async () => {
    const { sessions } = await openStore()
    const first = sessions.open('chat', counting)
    const entrance = await Entrance.open(first)
    const { socket, heard } = entrance.connect()
    socket.send(1)
    await until(() => expect(heard).toHaveLength(1))
    const [before] = first
    const next = sessions.open('chat', counting)
    entrance.worker = next
    entrance.breakAll()
    socket.send(2)
    await until(() => expect(heard).toEqual(['1: 1', '2: 2']))
    const [after] = next
    expect([first.size, next.size]).toEqual([0, 1])
    expect(after?.id).toBe(before?.id)
    expect(after?.epoch).toBeGreaterThan(before?.epoch ?? Infinity)
    expect(before?.signal.aborted).toBe(true)
    expect(() => before?.send('late')).toThrow(expect.objectContaining({ code: 'closed' }))
  })

  test('survive connections that break at any moment', async () => {
    const { sessions } = await openStore()
    const entrance = await Entrance.open(sessions.open('chat', counting))
    const { socket, heard } = entrance.connect()
    for (let n = 1; n <= 300; n++) {
      socket.send(n)
      if (n % 50 !== 0) continue
      await until(() => expect(heard.length).toBeGreaterThan(n - 50))
      entrance.breakAll()
    }
    await until(() => expect(heard).toHaveLength(300))
    expect(heard).toEqual(numbered(1, 300))
  })

  test('belong to the user who began them', async () => {
    const { sessions } = await openStore()
    const entrance = await Entrance.open(sessions.open('chat', counting))
    entrance.user = 'ada'
    const ada = await entrance.openPlainly()
    entrance.user = 'eve'
    const eve = await entrance.openPlainly(ada.secret)
    expect(eve.isNew).toBe(true)
    expect(eve.secret).not.toBe(ada.secret)
    entrance.worker = sessions.open('chat', counting)
    expect((await entrance.openPlainly(ada.secret)).isNew).toBe(true)
    entrance.user = 'ada'
    expect((await entrance.openPlainly(ada.secret)).isNew).toBe(false)
  })

  test('leave neither the secret nor anything else in the store once they have ended', async () => {
    const althing = await openStore()
    const keys = async () =>
      (await althing.raw.range({ key: '/althing/sessions/', end: '/althing/sessions0' })).kvs
    for (const durable of [false, true]) {
      const entrance = await Entrance.open(althing.sessions.open(`chat-${durable}`, { ...counting, durable }))
      const { socket, secret, closed } = await entrance.openPlainly()
      const found = await keys()
      expect(found).toHaveLength(durable ? 2 : 1)
      expect(
        JSON.stringify(found.map(({ key, value }) => key + Buffer.from(value).toString())),
      ).not.toContain(secret)
      socket.close(1000)
      await closed
      await waitFor(async () => expect(await keys()).toEqual([]))
    }
  })

  test('a client that was away for too long begins anew, and learns what may not have arrived', async () => {
    const { sessions } = await openStore()
    const entrance = await Entrance.open(sessions.open('chat', { ...counting, keepFor: '300ms' }))
    const { socket, heard, seen } = entrance.connect()
    const lost: unknown[] = []
    socket.addEventListener('restart', ({ unreceived }) => lost.push(...unreceived))
    socket.send('a')
    await until(() => expect(heard).toEqual(['1: a']))
    const worker = entrance.worker
    entrance.worker = undefined
    entrance.breakAll()
    await until(() => expect(socket.isConnected).toBe(false))
    socket.send('b')
    await until(() => expect(worker?.size).toBe(0))
    entrance.worker = worker
    await until(() => expect(seen).toEqual(['open', 'restart']))
    expect(lost).toEqual(['b'])
    socket.send('c')
    await until(() => expect(heard).toEqual(['1: a', '1: c']))
  })

  test('either side can end them', async () => {
    const { sessions } = await openStore()
    const told: unknown[] = []
    const worker = sessions.open('chat', { ...counting, receive: (_, data) => told.push(data) })
    const entrance = await Entrance.open(worker)
    const first = entrance.connect()
    first.socket.send('last words')
    first.socket.close()
    await until(() => expect(first.seen).toEqual(['close']))
    await until(() => expect(worker.size).toBe(0))
    expect(told).toEqual(['last words'])
    const second = entrance.connect()
    await until(() => expect(worker.size).toBe(1))
    const [session] = worker
    session?.end()
    await until(() => expect(second.seen).toEqual(['open', 'close']))
    expect(() => second.socket.send('more')).toThrow(expect.objectContaining({ code: 'closed' }))
  })

  test('keep a bounded number of messages for a client that does not take them', async () => {
    const { sessions } = await openStore()
    const worker = sessions.open('chat', { ...counting, maxPending: 3 })
    const entrance = await Entrance.open(worker)
    const { secret, socket } = await entrance.openPlainly()
    const [session] = worker as Iterable<Session<Count>>
    for (let n = 1; n <= 3; n++) session?.send(n)
    expect(() => session?.send(4)).toThrow(expect.objectContaining({ code: 'overloaded' }))
    socket.terminate()
    const again = await entrance.openPlainly(secret, 1)
    await until(() => expect(again.frames.slice(1)).toMatchObject([{ number: 2 }, { number: 3 }]))
    session?.send(4)
    expect(() => session?.send(undefined)).toThrow(expect.objectContaining({ code: 'invalid-argument' }))
    expect(() => session?.send('x'.repeat(maxMessageCharacters))).toThrow(
      expect.objectContaining({ code: 'too-large' }),
    )
  })

  test('a message that fails is logged, and the session goes on', async () => {
    const { sessions } = await openStore()
    const entrance = await Entrance.open(
      sessions.open<Count>('chat', {
        state: () => ({ count: 0 }),
        receive: (session, data) => {
          if (data === 'bad') throw new Error('cannot read that')
          session.send(data)
        },
      }),
    )
    const { socket, heard } = entrance.connect()
    for (const each of ['bad', 'good']) socket.send(each)
    await until(() => expect(heard).toEqual(['good']))
  })
})

describe('limits', () => {
  test('a message has 65,536 characters as JSON, and 262,144 or 1,000 messages wait for a client', async () => {
    const worker = (await openStore()).sessions.open('chat', counting)
    const entrance = await Entrance.open(worker)
    await Promise.all([entrance.openPlainly(), entrance.openPlainly()])
    const [long, many] = worker
    const refusedAs = (code: string) => expect.objectContaining({ code })
    expect(() => long?.send('x'.repeat(65_535))).toThrow(refusedAs('too-large'))
    for (let n = 0; n < 4; n++) long?.send('x'.repeat(65_534))
    for (let n = 0; n < 1_000; n++) many?.send(n)
    for (const session of worker) expect(() => session.send(1)).toThrow(refusedAs('overloaded'))
  })

  test('a full worker takes no new session and none of another worker, but resumes its own', async () => {
    const { sessions } = await openStore()
    const entrance = await Entrance.open(sessions.open('chat', counting))
    const foreign = await entrance.openPlainly()
    entrance.worker = sessions.open('chat', { ...counting, maxSessions: 1 })
    const own = await entrance.openPlainly()
    for (const session of [undefined, foreign.secret]) {
      const { socket, frames, closed } = await entrance.connectPlainly()
      socket.send(JSON.stringify({ type: 'open', version: 1, session, received: 0 }))
      await Promise.race([closed, once(socket, 'message')])
      expect(frames).toEqual([])
      expect(await closed).toBe(closeCodes.busy)
    }
    expect((await entrance.openPlainly(own.secret)).isNew).toBe(false)
  })

  test.each([
    { durable: true, what: 'too large', count: 'x'.repeat(1024 * 1024) },
    { durable: true, what: 'no JSON', count: 2n ** 1024n },
    { durable: false, what: 'too large', count: 'x'.repeat(32 * 1024 * 1024) },
    { durable: false, what: 'no JSON', count: 2n ** 1024n },
  ])('a session whose state is $what begins anew (durable: $durable)', async ({ durable, count }) => {
    const { sessions, world } = await openStore()
    vi.spyOn(world.logger, 'log').mockImplementation(() => {})
    const receive = vi.fn(({ state }: Session<Count>) => Object.assign(state, { count }))
    const first = sessions.open('chat', { ...counting, durable, receive })
    const entrance = await Entrance.open(first)
    const { socket, seen } = entrance.connect()
    await until(() => expect(seen).toEqual(['open']))
    entrance.worker = sessions.open('chat', { ...counting, durable, receive })
    socket.send('grow')
    await until(() => expect(receive).toHaveBeenCalled())
    await first.drain({ over: 0 })
    await until(() => expect(seen).toEqual(['open', 'restart']))
    expect(receive).toHaveBeenCalledTimes(1)
  })

  test('a deeply nested message does not end the process', async () => {
    const worker = (await openStore()).sessions.open('chat', { ...counting, receive: () => {} })
    const { socket, frames, closed } = await (await Entrance.open(worker)).openPlainly()
    socket.send(`{"type":"message","number":1,"data":${'['.repeat(30_000)}${']'.repeat(30_000)}}`)
    // Newer versions of Node.js can write JSON of any depth, and take the message.
    const received = once(socket, 'message').then(() => frames.at(-1)?.['type'])
    expect([closeCodes.refused, 'received']).toContain(await Promise.race([closed, received]))
  })
})

test('an operator sees sessions, and moves one', async () => {
  const { sessions, raw: store, world } = await openStore()
  const context = { store, world } as OperationContext
  const first = sessions.open('chat/eu', counting)
  const entrance = await Entrance.open(first)
  entrance.user = 'ada'
  const { socket, heard } = entrance.connect()
  socket.send('a')
  await until(() => expect(heard).toEqual(['1: a']))
  expect(await operations.list.run(context, {}, {})).toEqual([{ name: 'chat/eu', sessions: 1 }])
  const name = 'chat/eu'
  const [shown] = await operations.show.run(context, { name, limit: 10, after: undefined }, {})
  expect(shown).toMatchObject({ user: 'ada', id: [...first][0]?.id })
  const id = String(shown?.id)
  expect(await operations.show.run(context, { name, limit: 10, after: id }, {})).toEqual([])
  const next = sessions.open(name, counting)
  entrance.worker = next
  await operations.move.run(context, { name, id }, {})
  await until(() => expect([first.size, next.size]).toEqual([0, 1]))
  socket.send('b')
  await until(() => expect(heard).toEqual(['1: a', '2: b']))
  await expect(operations.move.run(context, { name, id: 'none' }, {})).rejects.toMatchObject({
    code: 'not-found',
  })
})

test('an operator moves all sessions of a worker', async () => {
  const { sessions, raw: store, world } = await openStore()
  const context = { store, world } as OperationContext
  const [name, first] = ['chat', sessions.open('chat', counting)]
  const entrance = await Entrance.open(first)
  const clients = Array.from({ length: 5 }, () => entrance.connect())
  await until(() => expect(first.size).toBe(5))
  const next = sessions.open(name, counting)
  entrance.worker = next
  const [found, ...others] = await operations.workers.run(context, { name }, {})
  expect([found?.sessions, others]).toEqual([5, []])
  const worker = String(found?.worker)
  expect(await operations.moveAll.run(context, { name, worker }, {})).toEqual(found)
  await until(() => expect([first.size, next.size]).toEqual([0, 5]))
  expect(clients.map(({ seen }) => seen)).toEqual(clients.map(() => ['open']))
  await expect(operations.moveAll.run(context, { name, worker }, {})).rejects.toMatchObject({
    code: 'not-found',
  })
})

describe('what a client must not send', () => {
  const first: [string, string | Buffer][] = [
    ['no JSON', '{'],
    ['no object', '7'],
    ['bytes', Buffer.from('{}')],
    ['a message before `open`', message(1, 'a')],
    ['another version', '{"type":"open","version":2,"received":0}'],
    ['a number that is none', '{"type":"open","version":1,"received":-1}'],
    ['a session that is none', '{"type":"open","version":1,"received":0,"session":{}}'],
    [
      'too much',
      JSON.stringify({ type: 'open', version: 1, received: 0, more: 'x'.repeat(2 * maxMessageCharacters) }),
    ],
  ]
  const later: [string, string[]][] = [
    ['a second `open`', ['{"type":"open","version":1,"received":0}']],
    ['a message after one that is missing', [message(1, 'a'), message(3, 'c')]],
    ['a message without data', ['{"type":"message","number":1}']],
    ['having received what was never sent', ['{"type":"received","number":9}']],
    [
      'more at once than is allowed',
      Array.from({ length: maxInFlight.messages + 2 }, (_, i) => message(i + 1, 'a')),
    ],
  ]

  test('closes the connection and harms nobody else', async () => {
    const { sessions } = await openStore()
    const worker = sessions.open<Count>('chat', {
      state: () => ({ count: 0 }),
      receive: () => new Promise<void>(() => {}),
    })
    const entrance = await Entrance.open(worker)
    const other = await entrance.openPlainly()
    for (const [what, frame] of first) {
      const { socket, closed } = await entrance.connectPlainly()
      socket.send(frame)
      expect(await closed, what).toBe(closeCodes.refused)
    }
    for (const [what, frames] of later) {
      const { socket, closed } = await entrance.openPlainly()
      for (const frame of frames) socket.send(frame)
      expect(await closed, what).toBe(closeCodes.refused)
    }
    expect(other.socket.readyState).toBe(WebSocket.OPEN)
    // None of them can be handed over: their messages never end.
    for (const session of worker) session.end()
  })
})

test('what is no option is refused', async () => {
  const { sessions } = await openStore()
  const wrong: [string, object][] = [
    ['receive', { receive: undefined }],
    ['state', { state: { count: 0 } }],
    ['arrive', { arrive: 'x' }],
    ['durable', { durable: 'yes' }],
    ['keepFor', { keepFor: 'long' }],
    ['maxPending', { maxPending: 0 }],
    ['maxSessions', { maxSessions: 1.5 }],
  ]
  for (const [field, options] of wrong)
    expect(() => sessions.open('chat', { ...counting, ...options })).toThrow(
      expect.objectContaining({ code: 'invalid-argument', details: { field } }),
    )
  expect(() => sessions.open('', counting)).toThrow(expect.objectContaining({ code: 'invalid-argument' }))
})

test('a message begins a trace of its own, with a link to the request that opened the connection', async () => {
  const althing = await openStore()
  const told: TracedOperation[] = []
  const listen = (message: unknown): void => {
    const operation = message as TracedOperation
    if (operation.name === 'receive chat' && operation.outcome !== undefined) told.push(operation)
  }
  subscribe(operationsChannel, listen)
  endings.push(() => unsubscribe(operationsChannel, listen))
  const receive: SessionsOptions<Count>['receive'] = async (session, data) => {
    if (data === 'bad') throw new Error('no such room')
    session.send('good')
  }
  const entrance = await Entrance.open(althing.sessions.open('chat', { ...counting, receive }))
  const [traceId, spanId] = ['a'.repeat(32), 'b'.repeat(16)]
  const headers = { traceparent: `00-${traceId}-${spanId}-01` }
  const { socket, heard } = entrance.connect(headers)
  socket.send('bad')
  socket.send('good')
  await waitFor(() => expect(heard).toEqual(['good']))
  await waitFor(() => expect(told.map(({ outcome }) => outcome)).toEqual(['failed', 'succeeded']))
  for (const { cause, remote, links } of told) {
    expect([cause, remote]).toEqual([undefined, undefined])
    expect(links).toMatchObject([{ traceId, spanId }])
  }
})
