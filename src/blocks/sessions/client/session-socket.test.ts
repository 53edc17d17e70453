import { describe, expect, test } from 'vitest'
import { closeCodes } from '../session-protocol.ts'
import { type ClientSurroundings, type PlainSocket, SessionSocket } from './session-socket.ts'

type Listener = (event: never) => void

/** The worker's end is the test. */
class ScriptedSocket implements PlainSocket {
  readonly sent: unknown[] = []
  readonly #listeners = new Map<string, Listener>()

  send(text: string): void {
    this.sent.push(JSON.parse(text))
  }

  close(): void {}

  addEventListener(type: string, listener: Listener): void {
    this.#listeners.set(type, listener)
  }

  tell(type: string, event: object = {}): void {
    this.#listeners.get(type)?.(event as never)
  }

  frame(frame: object): void {
    this.tell('message', { data: JSON.stringify(frame) })
  }
}

/** Time stands still until the test lets it go on. */
class Scene implements ClientSurroundings {
  readonly sockets: ScriptedSocket[] = []
  readonly waiting: { readonly delayMs: number; readonly callback: () => void; isOver: boolean }[] = []
  readonly random = { float: () => 0.5 }
  readonly timers = {
    after: (delayMs: number, callback: () => void) => {
      const timer = { delayMs, callback, isOver: false }
      this.waiting.push(timer)
      return { cancel: () => void (timer.isOver = true) }
    },
  }

  connect(url: string | (() => string) = 'ws://worker'): SessionSocket {
    const { sockets } = this
    const Scripted = class extends ScriptedSocket {
      constructor() {
        super()
        sockets.push(this)
      }
    }
    return new SessionSocket(url, { WebSocket: Scripted }, this)
  }

  get socket(): ScriptedSocket {
    return this.sockets.at(-1) as ScriptedSocket
  }

  opened(spreadMs: number): void {
    this.socket.tell('open')
    this.socket.frame({ type: 'opened', session: 's', isNew: false, received: 0, spreadMs, quietMs: 30_000 })
  }

  /** The pause before the next connection, which is made then. */
  async nextMs(): Promise<number> {
    const timer = this.waiting.filter(({ isOver }) => !isOver).at(-1)
    if (timer === undefined) throw new Error('nothing waits')
    timer.isOver = true
    timer.callback()
    await Promise.resolve()
    return timer.delayMs
  }
}

describe('a client that lost its connection', () => {
  test('comes back at once when its session has moved', () => {
    const scene = new Scene()
    scene.connect()
    scene.opened(10_000)
    scene.socket.tell('close', { code: closeCodes.moved, reason: '' })
    return expect(scene.nextMs()).resolves.toBe(0)
  })

  test('comes back within the time that the worker told it in advance, and later after each failure', async () => {
    const scene = new Scene()
    scene.connect()
    scene.opened(10_000)
    scene.socket.frame({ type: 'received', number: 0, spreadMs: 4_000 })
    const pauses: number[] = []
    for (let n = 0; n < 9; n++) {
      scene.socket.tell('close', { code: 1006, reason: '' })
      pauses.push(await scene.nextMs())
    }
    expect(pauses[0]).toBe(2_000)
    expect(pauses).toEqual(pauses.toSorted((a, b) => a - b))
    expect(pauses[1]).toBeGreaterThan(2_000)
    expect(pauses.at(-1)).toBeLessThanOrEqual(12_000)
  })

  test('takes a worker that says nothing any more for dead', async () => {
    const scene = new Scene()
    const socket = scene.connect()
    scene.opened(0)
    for (let n = 0; n < 4; n++) expect(await scene.nextMs()).toBe(10_000)
    expect(socket.isConnected).toBe(false)
    expect(await scene.nextMs()).toBe(0)
    expect(scene.sockets).toHaveLength(2)
  })

  test('asks anew for the address', async () => {
    const scene = new Scene()
    let asked = 0
    scene.connect(() => `ws://worker/?token=${++asked}`)
    await Promise.resolve()
    scene.opened(0)
    scene.socket.tell('close', { code: 1006, reason: '' })
    await scene.nextMs()
    expect(asked).toBe(2)
  })

  test('does not come back when it was refused', () => {
    for (const code of [1000, 1008, closeCodes.refused, closeCodes.replaced]) {
      const scene = new Scene()
      const socket = scene.connect()
      scene.opened(0)
      scene.socket.tell('close', { code, reason: '' })
      expect(socket.readyState).toBe(3)
      expect(scene.waiting.every(({ isOver }) => isOver)).toBe(true)
    }
  })
})

test('a client holds back what the worker could not take', () => {
  const scene = new Scene()
  const socket = scene.connect()
  for (let n = 0; n < 250; n++) socket.send(n)
  scene.opened(0)
  expect(scene.socket.sent).toHaveLength(101)
  scene.socket.frame({ type: 'received', number: 100 })
  expect(scene.socket.sent).toHaveLength(201)
  for (let n = 250; n < 1_100; n++) socket.send(n)
  expect(() => socket.send('one too many')).toThrow(expect.objectContaining({ code: 'overloaded' }))
})

test('what is no address is refused', () => {
  expect(() => new SessionSocket(7 as never)).toThrow(expect.objectContaining({ code: 'invalid-argument' }))
})

test('a client acknowledges a reply before its next message, so a quick dialogue never fills the worker', () => {
  const scene = new Scene()
  const socket = scene.connect()
  scene.opened(0)
  scene.socket.frame({ type: 'message', number: 1, data: 'reply' })
  socket.send('a')
  socket.send('b')
  expect(scene.socket.sent.slice(1)).toMatchObject([
    { type: 'received', number: 1 },
    { data: 'a' },
    { data: 'b' },
  ])
})
