import { AlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import { uninstrumented } from '../../core/contracts/tracing.ts'
import type { Attempt } from '../polling/calls.ts'
import type { ListenerEvents, ServerConnection, Topic } from '../polling/server.ts'
import { AbandonedStatements } from './abandoned-statements.ts'
import { KeptConnections, noConnection } from './kept-connections.ts'
import { type PostgresClient, type PostgresPool, type Row, types } from './library.ts'
import { ListeningConnection } from './listening-connection.ts'
import { channelOf, MessageReader } from './notified-messages.ts'
import type { Place } from './place.ts'
import { isPreparedStatementError, isServerError, postgresError, standbyError } from './postgres-errors.ts'
import { Timeline } from './timeline.ts'
import type { StoreHealth } from '../../core/contracts/store-health.ts'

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
  /** Whether to prepare statements. This stops if a pooler turns out not to support them. */
  readonly usesNames: boolean
  /** Whether the pool is the store's own small one. */
  readonly hasBudget?: boolean
  /** Ends the pool, if it is the store's own. */
  readonly release?: () => Promise<void>
}

/** A block's tables that are known to exist. See `BlockTables`. */
export interface PreparedTables {
  readonly id: string
  readonly isPatched: boolean
}

interface Progress {
  hasTimedOut: boolean
  isAbandoned: boolean
}

/**
 * Stands for the statement of `Timeline.adopt`, which records a failover. No text in the server matches it, so it is
 * never cancelled.
 */
const adoption: Statement = { text: 'the adoption of a timeline' }

const defaultPoolSize = 10

/** Runs a store's statements on pooled connections to the primary, and holds its `LISTEN` connections. */
export class PostgresConnection implements ServerConnection<Statement, readonly Row[]> {
  readonly name: string
  readonly maxCalls: number
  readonly timeline: Timeline
  /** @internal */
  health: StoreHealth | undefined
  /** @internal By migration table, so that a block that is opened again needs no query. */
  readonly preparedTables = new Map<string, PreparedTables>()
  readonly #options: PostgresConnectionOptions
  readonly #kept: KeptConnections
  readonly #abandoned: AbandonedStatements
  #usesNames: boolean
  #listening: ListeningConnection | undefined
  #broadcasts: ListeningConnection | undefined

  constructor(options: PostgresConnectionOptions) {
    this.name = options.place.name
    // One statement runs and one waits for each connection, so that no connection is idle.
    this.maxCalls = 2 * Math.max(defaultPoolSize, Number(options.pool.options?.max) || 0)
    this.timeline = new Timeline(options.world, options.place)
    this.#options = options
    this.#kept = new KeptConnections(options.world, options.pool)
    this.#abandoned = new AbandonedStatements(options.world, options.pool, (client) =>
      this.#kept.give(client, new Error('its statement was abandoned')),
    )
    this.#usesNames = options.usesNames
  }

  /** Whether one notification proves that others will arrive. */
  get keepsSession(): boolean {
    return !this.timeline.isPooled || this.#listening?.hasOwnSession === true
  }

  /** Whether the pool is exhausted. Its holders may be waiting for the store, so the listening connection is lent. */
  get isFull(): boolean {
    const { totalCount = 0, idleCount = 0, waitingCount = 0, options } = this.#options.pool
    const inUse = totalCount - idleCount - this.#kept.idleCount + waitingCount
    return inUse >= (options?.max ?? Infinity)
  }

  /** Takes a connection, and prefers a warm one to a new one. The caller releases it. */
  readonly connect = (): Promise<PostgresClient> => {
    const { pool } = this.#options
    this.#kept.releaseIdle()
    return this.isFull && this.#listening?.isOver === false
      ? this.#listening.lendOr(pool.connect())
      : pool.connect()
  }

  /** Runs a statement on a pooled connection. Waiting for a connection counts towards the attempt's timeout. */
  async run(compose: () => Statement, attempt: Attempt): Promise<readonly Row[]> {
    const { limitMs } = attempt
    const progress: Progress = { hasTimedOut: false, isAbandoned: false }
    attempt.onAbandoned = () => void (progress.isAbandoned = true)
    const timer = this.#options.world.timers.after(limitMs, () => {
      progress.hasTimedOut = true
      attempt.abandon(
        attempt.wasSent
          ? `no answer within ${Math.round(limitMs)} ms`
          : noConnection(this.#options.pool, limitMs),
      )
    })
    try {
      const client = await this.#kept.take(this.connect, attempt.series)
      return await this.#runOn(client, compose, attempt, progress)
    } finally {
      timer.cancel()
    }
  }

  /**
   * Runs the statement on this connection, and then returns that to the pool. If the statement may still be running,
   * `AbandonedStatements` holds the connection instead. Rejects with `unavailable` if the server is a standby.
   */
  async #runOn(
    client: PostgresClient,
    compose: () => Statement,
    attempt: Attempt,
    progress: Progress,
  ): Promise<readonly Row[]> {
    const sentMs = this.#options.world.clock.monotonicMs()
    // Set if the connection must be closed instead of reused.
    let problem: Error | undefined
    let statement = adoption
    let isStillRunning = false
    attempt.onAbandoned = () => {
      progress.isAbandoned = true
      this.#abandoned.add(client, statement, sentMs, progress.hasTimedOut)
    }
    try {
      if (this.timeline.isDue && !progress.isAbandoned)
        await uninstrumented(() => this.timeline.adopt(client)).catch((error: Error) => {
          problem = error
          throw error
        })
      statement = attempt.send(() => this.#unlessStalled(compose()))
      return await uninstrumented(() => this.#query(client, statement))
    } catch (error) {
      if (isPreparedStatementError(error)) this.#usesNames = false
      isStillRunning = isQueryTimeout(error)
      if (statement !== adoption && !progress.isAbandoned)
        problem = isServerError(error) ? await probeAfterError(client, attempt, error) : (error as Error)
      const { commitsMidway = false } = statement
      if (commitsMidway === true || (commitsMidway && commitsMidway(error))) attempt.wasSent = true
      throw problem ?? error
    } finally {
      attempt.onAbandoned = undefined
      if (isStillRunning) this.#abandoned.add(client, statement, sentMs, true)
      else {
        this.#abandoned.end(client)
        this.#kept.give(client, problem)
      }
    }
  }

  /** Throws if an abandoned write still waits for the standby, and this statement would only queue behind it. */
  #unlessStalled(statement: Statement): Statement {
    // In the store's own small pool, a listener for broadcasts takes up one connection.
    const reserved = this.#options.hasBudget === true && this.#broadcasts?.isOver === false ? 1 : 0
    if (!this.#abandoned.wouldStall(statement, reserved, this.isFull)) return statement
    throw new AlthingError(
      'unavailable',
      'PostgreSQL has not finished an earlier write; if this lasts, check its synchronous standby',
    )
  }

  /** Throws if a commit's wait for the standby was cancelled. PostgreSQL only warns, though a failover can undo it. */
  async #query(client: PostgresClient, statement: Statement): Promise<readonly Row[]> {
    let isReplicated = true
    const onNotice = (notice: unknown): void => {
      // The message is in the server's language, and the SQLSTATE is that of any warning.
      if ((notice as { readonly routine?: string }).routine === 'SyncRepWaitForLSN') isReplicated = false
    }
    client.on('notice', onNotice)
    try {
      const sent = this.#usesNames ? statement : { ...statement, name: undefined }
      const rows = await this.timeline.query(client, sent)
      if (isReplicated) return rows
    } finally {
      client.removeListener('notice', onNotice)
    }
    throw new AlthingError(
      'timeout',
      "PostgreSQL's wait for its synchronous standby was cancelled; the write is committed, but a failover can undo it",
      { outcome: 'unknown' },
    )
  }

  errorOf(error: unknown): AlthingError {
    return postgresError(error)
  }

  listen(topic: Topic, events: ListenerEvents, address?: string): () => void {
    const { world, pool, place } = this.#options
    if (topic === 'changes') return this.listenTo(place.channel, events)
    const reader = new MessageReader((message) => events.heard(message))
    // A flood of broadcasts must not delay the other channels.
    const connection = (this.#broadcasts = new ListeningConnection(world, pool))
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
    this.#abandoned.close()
    this.#kept.close()
    await this.#options.release?.()
  }
}

/** With `query_timeout`, `pg` gives up on a statement without telling the server. The error has no code. */
function isQueryTimeout(error: unknown): boolean {
  return (error as Error).message === 'Query read timeout'
}

/**
 * After an error from the server, probes the connection. If the session survived, the transaction was rolled back. If
 * not, the error may have come after the commit. The error's own text says which only in the server's language.
 * Resolves with an error if the connection is no longer usable, because it is dead or leads to a standby.
 */
async function probeAfterError(
  client: PostgresClient,
  attempt: Attempt,
  error: Error,
): Promise<Error | undefined> {
  try {
    // This setting is also on in a standby.
    const text = `select current_setting('transaction_read_only') = 'on' as standby`
    const { rows } = await client.query({ text, types })
    attempt.wasSent = false
    return rows[0]?.standby === true ? standbyError() : undefined
  } catch {
    return error
  }
}
