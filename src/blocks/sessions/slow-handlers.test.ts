import { expect, test } from 'vitest'
import { type App, keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import type { World } from '../../core/contracts/world.ts'
import { type PlainSocket, SessionSocket } from './client/session-socket.ts'
import { sessionIdOf } from './session-keys.ts'
import { SessionService } from './session-service.ts'
import type { Sessions, SessionsOptions } from './session-types.ts'

type Listener = (event: never) => void

class SocketEnd {
  other: SocketEnd | undefined
  readonly #world: World
  readonly #listeners = new Map<string, Listener>()

  constructor(world: World) {
    this.#world = world
  }

  send(data: string): void {
    this.other?.tell('message', { data })
  }

  close(code = 1005): void {
    this.other?.tell('close', { code })
    this.other = undefined
  }

  addEventListener(type: string, listener: Listener): void {
    this.#listeners.set(type, listener)
  }

  tell(type: string, event = {}): void {
    this.#world.timers.immediate(() => this.#listeners.get(type)?.(event as never))
  }
}

/** A client in virtual time, which connects to whichever worker `entrance` has at the moment. */
function connect({ world }: App, entrance: { worker: Pick<Sessions<never>, 'accept'> }) {
  const ends: SocketEnd[] = []
  class Socket extends SocketEnd implements PlainSocket {
    constructor() {
      super(world)
      const server = new SocketEnd(world)
      ends.push((this.other = server), (server.other = this))
      entrance.worker.accept(server)
      this.tell('open')
    }
  }
  const socket = new SessionSocket('ws://worker', { WebSocket: Socket }, world)
  const heard: unknown[] = []
  socket.addEventListener('message', ({ data }) => heard.push(data))
  socket.addEventListener('failure', ({ data }) => heard.push(`failed: ${String(data)}`))
  socket.addEventListener('restart', () => heard.push('restart'))
  socket.addEventListener('close', ({ code }) => heard.push(`closed with ${code}`))
  return { socket, heard, cut: () => ends.splice(0).forEach((end) => end.close(1006)) }
}

/** Each message is the time that its handler takes. The reply counts the messages. */
function worker(app: App, options: Partial<SessionsOptions<number>> = {}): Sessions<number> {
  return new SessionService(app).open('chat', {
    state: () => 0,
    async receive(session, delayMs) {
      await sleep(app.world, delayMs as number)
      session.send(++session.state)
    },
    ...options,
  })
}

test.each(['drain', 'close'] as const)('%s waits for a slow handler, and then moves its session', (stop) =>
  simulate(async (app) => {
    const first = worker(app)
    const entrance = { worker: first }
    const { socket, heard } = connect(app, entrance)
    socket.send(20_000)
    await sleep(app.world, 1_000)
    entrance.worker = worker(app)
    await first[stop]()
    await first.close()
    socket.send(0)
    await sleep(app.world, 30_000)
    expect(heard).toEqual([1, 2])
  }),
)

test('a session outlasts keepFor while its client waits at another worker for a slow handler', () =>
  simulate(async (app) => {
    const entrance = { worker: worker(app, { keepFor: '40s' }) }
    const { socket, heard, cut } = connect(app, entrance)
    socket.send(70_000)
    await sleep(app.world, 1_000)
    entrance.worker = worker(app)
    cut()
    await sleep(app.world, 110_000)
    expect(heard).toEqual([1])
  }))

test('a durable session stays in the store while its handler is slow', () =>
  simulate(async (app) => {
    const { socket } = connect(app, { worker: worker(app, { durable: true, keepFor: '5s' }) })
    socket.send(0)
    await sleep(app.world, 1_000)
    socket.send(60_000)
    await sleep(app.world, 30_000)
    const { kvs } = await app.store.range({ key: '/althing/sessions/', end: '/althing/sessions0' })
    expect(kvs.map(({ value }) => Buffer.from(value).toString()).join()).toContain('"state":1')
  }))

test('a closing client waits for a slow worker to take all its messages', () =>
  simulate(async (app) => {
    const { socket, heard } = connect(app, { worker: worker(app) })
    for (let n = 0; n < 150; n++) socket.send(n === 0 ? 20_000 : 0)
    socket.close()
    await sleep(app.world, 30_000)
    expect(heard.slice(-2)).toEqual([150, 'closed with 1000'])
  }))

test('a durable session sends its last message before it ends', () =>
  simulate(async (app) => {
    const receive: SessionsOptions<number>['receive'] = (session) => {
      session.send('game over')
      session.end()
    }
    const { socket, heard } = connect(app, { worker: worker(app, { durable: true, receive }) })
    socket.send('resign')
    await sleep(app.world, 1_000)
    expect(heard).toEqual(['game over', 'closed with 1000'])
  }))

test('a worker that wakes from a pause begins no message of a durable session that it has lost', () =>
  simulate(async (app) => {
    let pausedMs = 0
    const { clock } = app.world
    const world = {
      ...app.world,
      clock: { wallMs: () => clock.wallMs(), monotonicMs: () => clock.monotonicMs() + pausedMs },
    }
    const handled: unknown[] = []
    const receive = async (_: unknown, data: unknown): Promise<void> => {
      await sleep(app.world, 100)
      handled.push(data)
      pausedMs += 3_600_000
    }
    const entrance = { worker: worker({ ...app, world }, { durable: true, receive }) }
    const { socket } = connect(app, entrance)
    entrance.worker = worker(app, { durable: true })
    socket.send(1)
    socket.send(2)
    await sleep(app.world, 2_000)
    expect(handled).toEqual([1])
  }))

test('either side refuses a message that JSON would damage, and a worker refuses an object as the user', () =>
  simulate(async (app) => {
    const sessions = worker(app)
    const { socket } = connect(app, { worker: sessions })
    await sleep(app.world, 1_000)
    for (const side of [socket, ...sessions])
      for (const part of [new Map([[1, 2]]), new Set([1]), Number.NaN, new Error('lost')])
        expect(() => side.send({ part })).toThrow('data.part')
    expect(sessions.size).toBe(1)
    expect(() => sessions.accept(new SocketEnd(app.world), { user: { id: 1 } as never })).toThrow("user's id")
  }))

test.each([false, true])('a client hears once of each message whose handler threw (durable: %s)', (durable) =>
  simulate(async (app) => {
    const receive: SessionsOptions<number>['receive'] = async (session, data) => {
      await sleep(app.world, 500)
      if (data !== 'good') throw new Error('a secret')
      session.send('done')
    }
    const entrance = { worker: worker(app, { durable, receive }) }
    const { socket, heard, cut } = connect(app, entrance)
    socket.send('bad')
    await sleep(app.world, 1_000)
    expect(heard).toEqual(['failed: bad'])
    socket.send('worse')
    await sleep(app.world, 100)
    entrance.worker = worker(app, { durable, receive })
    cut()
    socket.send('good')
    await sleep(app.world, 10_000)
    expect(heard).toEqual(['failed: bad', 'failed: worse', 'done'])
  }),
)

test('a state that one value cannot hold moves in parts, and leaves none behind', () =>
  simulate(async (app) => {
    const large = 'aé'.repeat(800_000)
    const open = () =>
      new SessionService(app).open('chat', {
        state: () => large,
        receive: (session) => session.send(session.state === large),
      })
    const first = open()
    const entrance = { worker: first }
    const { socket, heard } = connect(app, entrance)
    await sleep(app.world, 1_000)
    entrance.worker = open()
    expect(await first.drain({ over: 0 })).toEqual({ moved: 1, lost: 0 })
    socket.send('same?')
    await sleep(app.world, 2_000)
    expect([heard, await keysUnder(app.store, '/althing/sessions/records/')]).toEqual([[true], []])
  }))

test.each([
  ['2', { isNew: false, received: 4, failed: [3] }],
  ['3', { isNew: true, received: 0 }],
])('opens a stored record of %s parts, if it has them all', (count, opened) =>
  simulate(async (app) => {
    const key = `/althing/sessions/records/chat/${sessionIdOf('secret')}`
    const stored = {
      '': count,
      '/1000': '{"state":7,"received":4,"sent":0,',
      '/1001': '"messages":[],"epoch":2,"failed":[3]}',
    }
    for (const [end, text] of Object.entries(stored))
      await app.store.txn({ then: [{ op: 'put', key: key + end, value: Buffer.from(text) }] })
    const [client, server] = [new SocketEnd(app.world), new SocketEnd(app.world)]
    const frames: unknown[] = []
    server.other = client
    client.addEventListener('message', ({ data }: { data: string }) => frames.push(JSON.parse(data)))
    worker(app).accept(server)
    server.tell('message', { data: '{"type":"open","version":1,"session":"secret","received":0}' })
    await sleep(app.world, 1_000)
    expect(frames).toMatchObject([opened])
  }),
)
