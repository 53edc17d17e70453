import type { PlainSocket } from '../client/session-socket.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { WorkerSocket } from '../session-types.ts'
import type { WorkloadStage } from '../../../testing/recipe-simulation/workload.ts'

/** A simulated server that a browser can connect to. */
export interface SocketServer {
  readonly world: World
  accept(socket: WorkerSocket): void
}

type Listener = (event: never) => void

/** One end of a simulated WebSocket. */
class SocketEnd {
  readonly #listeners = new Map<string, Listener[]>()
  readonly send: (text: string) => void
  readonly close: (code?: number, reason?: string) => void

  constructor(send: (text: string) => void, close: (code: number, reason: string) => void) {
    this.send = send
    this.close = (code = 1005, reason = '') => close(code, reason)
  }

  addEventListener(type: string, listener: Listener): void {
    this.#listeners.set(type, [...(this.#listeners.get(type) ?? []), listener])
  }

  emit(type: string, event: object = {}): void {
    for (const listener of this.#listeners.get(type) ?? []) listener(event as never)
  }
}

/** A simulated WebSocket from a browser to a server. It may break at any moment, losing the frames in flight. */
export class BrowserSocket {
  readonly client: PlainSocket
  readonly server: SocketServer | undefined
  readonly #stage: WorkloadStage
  readonly #delayMs: number
  readonly #clientEnd: SocketEnd
  readonly #serverEnd: SocketEnd
  #isOver = false

  constructor(stage: WorkloadStage, server: SocketServer | undefined, delayMs: number) {
    this.#stage = stage
    this.server = server
    this.#delayMs = delayMs
    this.#clientEnd = new SocketEnd(
      (text) => this.#toServer(() => this.#serverEnd.emit('message', { data: text })),
      (code, reason) => this.#end(code, reason),
    )
    this.#serverEnd = new SocketEnd(
      (text) => this.#toClient(() => this.#clientEnd.emit('message', { data: text })),
      (code, reason) => this.#end(code, reason),
    )
    this.client = this.#clientEnd
    if (server === undefined) this.break()
    else
      this.#toServer(() => {
        server.accept(this.#serverEnd)
        this.#toClient(() => this.#clientEnd.emit('open'))
      })
  }

  /** Breaks the connection, and notifies both ends. */
  break(): void {
    this.#end(1006, '')
  }

  /** Closes both ends, after the frames that were already sent. */
  #end(code: number, reason: string): void {
    const event = { code, reason }
    this.#toServer(() => this.#serverEnd.emit('close', event))
    this.#toClient(() => this.#clientEnd.emit('close', event))
    this.#isOver = true
  }

  #toClient(act: () => void): void {
    if (!this.#isOver) this.#stage.after(this.#delayMs, act)
  }

  /** Runs `act` in the server's process, if that is still alive. */
  #toServer(act: () => void): void {
    const { server } = this
    if (this.#isOver || server === undefined) return
    this.#stage.after(this.#delayMs, () => server.world.timers.immediate(act))
  }
}
