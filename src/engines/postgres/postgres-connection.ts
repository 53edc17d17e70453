import type { AlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { Attempt } from '../polling/calls.ts'
import type { ListenerEvents, ServerConnection, Topic } from '../polling/server.ts'
import { KeptConnections, noConnection } from './kept-connections.ts'
import { type PostgresClient, type PostgresPool, type Row, types } from './library.ts'
import { ListeningConnection } from './listening-connection.ts'
import { channelOf, MessageReader } from './notified-messages.ts'
import type { Place } from './place.ts'
import { isOfNames, isOfServer, postgresError, standbyError } from './postgres-errors.ts'
import { Timeline } from './timeline.ts'

export interface Statement {
  /**
   * The SQL text: a `select`, or a `call` whose last argument is a `null` of type text. Only these forms can
   * carry the check that detects a PostgreSQL failover (see `Timeline`).
   */
  readonly text: string
  readonly values?: readonly unknown[]
  /** The name under which the statement is prepared, once per connection. */
  readonly name?: string
  /** Whether the statement commits partway, and so may take effect even if it fails. */
  readonly commitsMidway?: boolean | ((error: unknown) => boolean)
}

export interface PostgresConnectionOptions {
  readonly world: World
  readonly pool: PostgresPool
  readonly place: Place
  /** Statements are prepared, until a pooler turns out not to know them. */
  readonly usesNames: boolean
  /** Ends the pool, where it is the store's own. */
  readonly release?: () => Promise<void>
}

/**
 * A store's PostgreSQL connections. A connection whose statement is abandoned is closed, since it may be
 * dead.
 */
export class PostgresConnection implements ServerConnection<Statement, readonly Row[]> {
  readonly name: string
  readonly timeline: Timeline
  readonly #options: PostgresConnectionOptions
  readonly #kept: KeptConnections
  #usesNames: boolean
  #listening: ListeningConnection | undefined

  constructor(options: PostgresConnectionOptions) {
    this.name = options.place.name
    this.timeline = new Timeline(options.world, options.place)
    this.#options = options
    this.#kept = new KeptConnections(options.world, options.pool)
    this.#usesNames = options.usesNames
  }

  /**
   * Runs a statement on a pooled connection. Waiting for a connection counts towards the attempt's timeout.
   */
  async run(compose: () => Statement, attempt: Attempt): Promise<readonly Row[]> {
    const { limitMs } = attempt
    const timer = this.#options.world.timers.after(limitMs, () => {
      attempt.abandon(
        attempt.wasSent
          ? `no answer within ${Math.round(limitMs)} ms`
          : noConnection(this.#options.pool, limitMs),
      )
    })
    try {
      return await this.#runOn(await this.#kept.take(), compose, attempt)
    } finally {
      timer.cancel()
    }
  }

  /** Rejects with `unavailable` where the answer may be old, being a standby's. */
  async #runOn(client: PostgresClient, compose: () => Statement, attempt: Attempt): Promise<readonly Row[]> {
    let problem: Error | undefined
    let statement: Statement | undefined
    attempt.onAbandoned = (reason) => this.#kept.give(client, reason)
    try {
      if (this.timeline.isDue)
        await this.timeline.adopt(client).catch((error: Error) => Promise.reject((problem = error)))
      statement = attempt.send(compose)
      return await this.timeline.query(
        client,
        this.#usesNames ? statement : { ...statement, name: undefined },
      )
    } catch (error) {
      if (isOfNames(error)) this.#usesNames = false
      if (attempt.wasSent)
        problem = isOfServer(error) ? await afterRefusal(client, attempt, error) : (error as Error)
      const { commitsMidway = false } = statement ?? {}
      if (commitsMidway === true || (commitsMidway && commitsMidway(error))) attempt.wasSent = true
      throw problem ?? error
    } finally {
      attempt.onAbandoned = undefined
      this.#kept.give(client, problem)
    }
  }

  errorOf(error: unknown): AlthingError {
    return postgresError(error)
  }

  listen(topic: Topic, events: ListenerEvents, address?: string): () => void {
    const { world, pool, place } = this.#options
    if (topic === 'changes') return this.listenTo(place.channel, events)
    const reader = new MessageReader((message) => events.heard(message))
    // A flood of broadcasts must not delay the other channels.
    const connection = new ListeningConnection(world, pool)
    const notified = (payload: string): void => reader.read(payload)
    const stopOwn =
      address === undefined
        ? undefined
        : connection.subscribe({ channel: channelOf(address), notified, listening() {}, broken() {} })
    const stop = connection.subscribe({ ...events, channel: place.broadcasts, notified })
    return () => {
      stop()
      stopOwn?.()
    }
  }

  listenTo(channel: string, events: ListenerEvents): () => void {
    if (this.#listening?.isOver !== false)
      this.#listening = new ListeningConnection(this.#options.world, this.#options.pool)
    return this.#listening.subscribe({
      ...events,
      channel,
      notified: (payload) => events.heard(Buffer.from(payload)),
    })
  }

  async close(): Promise<void> {
    this.#kept.close()
    await this.#options.release?.()
  }
}

/**
 * Asks the server anew: an error ends the transaction, and the session goes on; what ends the session may have come between the commit and its acknowledgement. Which of the two it was is said in the
 * language of the server alone. What a standby refuses has many codes, and will be refused again on this connection. Resolves with why the connection is of no more use.
 */
async function afterRefusal(
  client: PostgresClient,
  attempt: Attempt,
  error: Error,
): Promise<Error | undefined> {
  try {
    // It is on in a standby, too.
    const text = `select current_setting('transaction_read_only') = 'on' as standby`
    const { rows } = await client.query({ text, types })
    attempt.wasSent = false
    return rows[0]?.standby === true ? standbyError() : undefined
  } catch {
    return error
  }
}
