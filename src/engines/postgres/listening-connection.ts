import type { Timer, World } from '../../core/contracts/world.ts'
import { uninstrumented } from '../../core/contracts/tracing.ts'
import type { ListenerEvents } from '../polling/server.ts'
import { noConnection } from './kept-connections.ts'
import { type PostgresClient, type PostgresPool, processIdOf } from './library.ts'

const maxAnswerMs = 2_500
/** The connection timeout for an application's pool that sets none. */
const maxConnectMs = 10_000

interface Subscriber extends Omit<ListenerEvents, 'heard'> {
  readonly channel: string
  notified(payload: string): void
}

type LentClient = PostgresClient & { readonly processID?: number; readonly isLent: true }

/**
 * One `LISTEN` connection that several subscribers share, since a pool may be small. It also runs statements when the
 * pool is full. It ends with its last subscriber, or when it breaks.
 */
export class ListeningConnection {
  isOver = false
  /** Whether a notification has come between statements. Behind a transaction pooler, they come only during one. */
  hasOwnSession = false
  readonly #world: World
  readonly #subscribers = new Set<Subscriber>()
  #client: PostgresClient | undefined
  #connecting: Timer | undefined
  /** The end of the queue in which `listen`, `unlisten` and loans take turns on the connection. */
  #queueTail: Promise<void>
  /** The callers that wait to borrow this connection for a statement, because the pool is full. */
  readonly #borrowers = new Set<(client: PostgresClient) => void>()
  #lent: LentClient | undefined
  #endLoan: (() => void) | undefined
  #hasLoanQueued = false

  constructor(world: World, pool: PostgresPool) {
    this.#world = world
    this.#queueTail = this.#connect(pool).catch(this.#end)
  }

  /** Returns a function that unsubscribes. */
  subscribe(subscriber: Subscriber): () => void {
    const { channel } = subscriber
    this.#subscribers.add(subscriber)
    let wasMuted = false
    const isAlone = (): boolean =>
      [...this.#subscribers].every((each) => each === subscriber || each.channel !== channel)
    const listen = (): void => this.#send(`listen "${channel}"`, () => subscriber.listening(mute))
    const mute = (isMuted: boolean): void => {
      if (isMuted === wasMuted || !this.#subscribers.has(subscriber)) return
      wasMuted = isMuted
      if (!isMuted) listen()
      else if (isAlone()) this.#send(`unlisten "${channel}"`)
    }
    listen()
    return () => {
      this.#subscribers.delete(subscriber)
      if (this.#subscribers.size === 0) this.#end()
      else if (isAlone()) this.#send(`unlisten "${channel}"`)
    }
  }

  /** Resolves with the pool's connection or with this one, whichever is free first. */
  lendOr(pooled: Promise<PostgresClient>): Promise<PostgresClient> {
    return new Promise((resolve, reject) => {
      this.#borrowers.add(resolve)
      this.#queueLoan()
      pooled.then(
        (client) => (this.#borrowers.delete(resolve) ? resolve(client) : client.release()),
        (error: Error) => this.#borrowers.delete(resolve) && reject(error),
      )
    })
  }

  /** Queues a loan of the connection. Loans take turns with `listen` and `unlisten`. */
  #queueLoan(): void {
    if (this.#hasLoanQueued) return
    this.#hasLoanQueued = true
    this.#queueTail = this.#queueTail.then(() => {
      this.#hasLoanQueued = false
      const [borrow] = this.#borrowers
      if (this.isOver || borrow === undefined) return undefined
      this.#borrowers.delete(borrow)
      this.#queueLoan()
      borrow((this.#lent ??= this.#lendable(this.#client as PostgresClient)))
      return new Promise<void>((resolve) => void (this.#endLoan = resolve))
    })
  }

  #lendable(client: PostgresClient): LentClient {
    return {
      isLent: true,
      processID: processIdOf(client),
      query: (config) => client.query(config),
      on: (event, listener) => client.on(event, listener),
      removeListener: (event, listener) => client.removeListener(event, listener),
      release: (problem) => {
        this.#endLoan?.()
        this.#endLoan = undefined
        if (this.isOver) client.release(true)
        else if (problem) this.#end(problem)
      },
    }
  }

  async #connect(pool: PostgresPool): Promise<void> {
    const limitMs = Math.max(maxConnectMs, pool.options?.connectionTimeoutMillis ?? 0)
    this.#connecting = this.#world.timers.after(limitMs, () =>
      this.#end(new Error(noConnection(pool, limitMs))),
    )
    const client = await uninstrumented(() => pool.connect())
    this.#connecting.cancel()
    if (this.isOver) return client.release()
    this.#client = client
    client.on('error', this.#end)
    client.on('end', this.#end)
    client.on('notification', (notification) => {
      const { channel, payload } = notification as { readonly channel: string; readonly payload: string }
      this.hasOwnSession ||= this.#endLoan === undefined
      for (const each of this.#subscribers) if (each.channel === channel) each.notified(payload)
    })
  }

  /** Runs `listen` or `unlisten`. The timeout detects a dead connection when a subscriber subscribes again. */
  #send(text: string, done?: () => void): void {
    const send = async (): Promise<void> => {
      if (this.isOver) return
      const timer = this.#world.timers.after(maxAnswerMs, this.#end)
      await this.#client?.query({ text }).finally(() => timer.cancel())
      done?.()
    }
    this.#queueTail = this.#queueTail.then(() => uninstrumented(send)).catch(this.#end)
  }

  readonly #end = (cause?: unknown): void => {
    if (this.isOver) return
    this.isOver = true
    this.#connecting?.cancel()
    // A listening connection is closed instead of reused. A borrower's statement ends first.
    if (this.#endLoan === undefined) this.#client?.release(true)
    for (const each of [...this.#subscribers]) each.broken(cause)
  }
}
