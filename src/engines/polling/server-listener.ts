import { Backoff } from '../../core/base/backoff.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import type { ListenerEvents } from './server.ts'

/**
 * Keeps a subscription to the server's notifications open, and reconnects with backoff. Notifications are missed
 * while it is down, so a caller that needs every change must also poll.
 */
export class ServerListener {
  readonly #world: World
  readonly #open: (events: ListenerEvents) => () => void
  readonly #events: ListenerEvents
  readonly #backoff: Backoff
  #stop: (() => void) | undefined
  #retry: Timer | undefined

  constructor(world: World, open: (events: ListenerEvents) => () => void, events: ListenerEvents) {
    this.#world = world
    this.#open = open
    this.#events = events
    this.#backoff = new Backoff(world.random, { minMs: 50, maxMs: 2_000 })
  }

  start(): void {
    if (this.#stop === undefined) this.#listen()
  }

  stop(): void {
    this.#retry?.cancel()
    this.#stop?.()
    this.#stop = undefined
  }

  /** Reconnects after a missed notification: the connection may be silently dead, or lead to the wrong server. */
  distrust(): void {
    if (this.#stop === undefined) return
    this.stop()
    this.#retry = this.#world.timers.after(this.#backoff.nextMs(), () => this.#listen())
    this.#stop = () => undefined
  }

  #reportFailure(cause: unknown): void {
    const problem = "the subscription to the database's change notifications failed"
    const message =
      'could not subscribe to change notifications from the database; watches poll until it succeeds'
    reportFailure(this.#world, message, new AlthingError('unavailable', problem, { cause }))
  }

  #listen(): void {
    let isOver = false
    let hasListened = false
    const stop = this.#open({
      listening: (mute) => {
        if (isOver) return
        hasListened = true
        this.#backoff.reset()
        this.#events.listening(mute)
      },
      heard: (message) => {
        if (!isOver) this.#events.heard(message)
      },
      broken: (cause) => {
        if (isOver) return
        if (!hasListened) this.#reportFailure(cause)
        this.distrust()
        this.#events.broken()
      },
    })
    this.#stop = () => {
      isOver = true
      stop()
    }
  }
}
