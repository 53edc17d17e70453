import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { promisify } from 'node:util'
import type { Althing } from 'althing'
import { createSessionStore } from 'althing/fastify'
import { WebSocket, WebSocketServer } from 'ws'
import { eventually } from '../../processes/support/eventually.ts'
import type { Scenario } from './scenario.ts'

interface Frame {
  readonly type: string
  readonly session?: string
  readonly number?: number
  readonly data?: unknown
}

/** Sends message `number` of a session and confirms no answer. Then the worker drains. */
async function chat({ sessions }: Althing, number: number, session?: string) {
  const worker = sessions.open<{ count: number }>('chat', {
    durable: true,
    keepFor: '1h',
    state: () => ({ count: 0 }),
    receive: (own, message) => own.send(`${++own.state.count}: ${message}`),
  })
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1' })
  server.on('connection', (socket) => worker.accept(socket, { user: 'Þór' }))
  await once(server, 'listening')
  const client = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`)
  try {
    const frames: Frame[] = []
    const answers = () => frames.filter(({ type }) => type === 'message')
    client.on('message', (text) => frames.push(JSON.parse(String(text)) as Frame))
    await once(client, 'open')
    client.send(JSON.stringify({ type: 'open', version: 1, received: 0, session }))
    const opened = await eventually('the session opens', () => frames[0])
    if (session !== undefined) assert.equal(opened.session, session)
    client.send(JSON.stringify({ type: 'message', number, data: 'größe' }))
    await eventually('the answer', () => answers().some((each) => each.number === number))
    await worker.drain({ over: 0 })
    return { session: opened.session, answers: answers().map(({ data }) => data) }
  } finally {
    client.terminate()
    await new Promise((resolve) => server.close(resolve))
  }
}

export const session: Scenario<string | undefined> = {
  begin: async (althing) => (await chat(althing, 1)).session,
  async resume(althing, secret) {
    assert.deepEqual((await chat(althing, 2, secret)).answers, ['1: größe', '2: größe'])
  },
}

export const webSession: Scenario<number> = {
  async begin(althing, { fastify }) {
    const sessions = fastify.createSessionStore({ althing })
    await promisify<string, unknown, void>(sessions.set)('größe', { cookie: {}, user: 'Þór' })
    return Date.now()
  },
  async resume({ raw, world }, recordedMs) {
    // A session cannot last a century, so this one is read at the time of its recording.
    const clock = Object.create(world.clock, { wallMs: { value: () => recordedMs } }) as typeof world.clock
    const sessions = createSessionStore({ althing: { raw, world: { ...world, clock } } })
    assert.equal((await promisify(sessions.get)('größe'))?.user, 'Þór')
    await promisify(sessions.destroy)('größe')
    assert.equal(await promisify(sessions.length)(), 0)
  },
}
