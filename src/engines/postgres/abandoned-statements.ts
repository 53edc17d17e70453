import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { type BackendState, inspectBackends } from './inspect-backends.ts'
import { type PostgresClient, type PostgresPool, processIdOf } from './library.ts'

/** Most abandoned statements end by themselves within this time. */
const graceMs = 50
const recheckMs = 1_000
/**
 * How long to hold statements that cannot be looked up. A silent pooler is full either of stalled commits, or of
 * connections to a dead server. Hanging up frees only the latter, so each further wait is four times as long.
 */
const firstUnknownMs = 30_000

/**
 * Statements that wait for no standby: the store's reads, renewals, notifications, and reads of topics. Others may
 * commit even if they mostly read, as sweeps and the reads of queues do.
 */
const neverStalls =
  /\.(flushed_\w+|keep_alive|watch_spans|poll_queues|log_(read|poll|state|offset_at))\(|pg_notify\(/
const callsFunction = /"\.(?!read_history|read_txn)\w+\(|"\.leases/

interface Sent {
  readonly text: string
  readonly commitsMidway?: unknown
}

interface Abandoned {
  readonly statement: Sent
  readonly sentMs: number
  /** When the statement was abandoned, or last seen in the server. */
  seenMs: number
  /** `overdue` marks a write that has timed out, and has not been looked up yet. */
  state: BackendState | 'overdue'
}

/**
 * Keeps the connection of an abandoned statement out of the pool until the statement has ended. PostgreSQL does not
 * notice that a client has hung up, so each retry would add a backend. See
 * `docs/design/postgres.md#an-abandoned-statement-keeps-its-connection`.
 */
export class AbandonedStatements {
  readonly #world: World
  readonly #pool: PostgresPool
  readonly #discard: (client: PostgresClient) => void
  readonly #held = new Map<PostgresClient, Abandoned>()
  readonly #closing = new AbortController()
  #isWatching = false
  #hasMadeRoom = false
  #maxUnknownMs = firstUnknownMs
  #unknownAtMs = -Infinity

  constructor(world: World, pool: PostgresPool, discard: (client: PostgresClient) => void) {
    this.#world = world
    this.#pool = pool
    this.#discard = discard
  }

  add(client: PostgresClient, statement: Sent, sentMs: number, hasTimedOut: boolean): void {
    if (this.#closing.signal.aborted) return this.#discard(client)
    const state = hasTimedOut && Boolean(statement.commitsMidway) ? 'overdue' : 'running'
    this.#held.set(client, { statement, sentMs, seenMs: this.#world.clock.monotonicMs(), state })
    if (!this.#isWatching) void this.#watch()
  }

  /** Closes the connection if its statement was abandoned. It cannot be reused, as a cancellation may be in flight. */
  end(client: PostgresClient): void {
    if (this.#held.delete(client)) this.#discard(client)
  }

  /**
   * Whether this statement would wait for a missing standby, as a held one does. Holding it back saves connections
   * for reads and the application. `reserved` counts the pool's connections that are used for something else.
   */
  wouldStall({ text, commitsMidway }: Sent, reserved: number, hasLastConnection: boolean): boolean {
    if (this.#held.size === 0) return false
    // Once half of the pool is held, the other half is reserved for statements that are sure to end.
    // So is the last connection, since commits that have yet to time out may be stalled too.
    const isScarce =
      hasLastConnection || 2 * this.#held.size + reserved >= (this.#pool.options?.max ?? Infinity)
    const mayCommit =
      Boolean(commitsMidway) || (isScarce && callsFunction.test(text) && !neverStalls.test(text))
    for (const { state, statement } of this.#held.values()) {
      if (state === 'stalled' && mayCommit) return true
      if ((state === 'stalled' || state === 'overdue') && statement.text === text) return true
    }
    return false
  }

  close(): void {
    this.#closing.abort()
    for (const client of this.#held.keys()) this.end(client)
  }

  /** Looks the held statements up in the server until none is left: soon after each new one, and then every second. */
  async #watch(): Promise<void> {
    const { clock } = this.#world
    this.#isWatching = true
    for (let checkedMs = -Infinity; this.#held.size > 0;) {
      await pause(this.#world, graceMs, this.#closing.signal)
      const nowMs = clock.monotonicMs()
      const held = [...this.#held]
      if (!held.some(([, { seenMs }]) => seenMs > checkedMs || nowMs >= checkedMs + recheckMs)) continue
      checkedMs = nowMs
      await this.#check(held, nowMs)
    }
    this.#isWatching = this.#hasMadeRoom = false
  }

  async #check(held: readonly (readonly [PostgresClient, Abandoned])[], nowMs: number): Promise<void> {
    const statements = held.map(([client, { statement, sentMs }]) => ({
      id: processIdOf(client),
      text: statement.text,
      ageMs: nowMs - sentMs,
    }))
    const states = await inspectBackends(this.#world, this.#pool, statements, this.#closing.signal)
    for (const [i, [client, abandoned]] of held.entries()) {
      const state = states[i] as BackendState
      if (state === 'gone') this.end(client)
      if (state !== 'unknown') abandoned.seenMs = nowMs
      if (state !== 'unknown' || abandoned.state === 'overdue') abandoned.state = state
    }
    if (states.includes('unknown')) this.#giveUpUnknown(nowMs)
    if (!this.#hasMadeRoom && (this.#pool.waitingCount ?? 0) > 0) this.#makeRoom()
  }

  /** Writes may fill the pool before the first times out. This drops one, once, so that reads and renewals go on. */
  #makeRoom(): void {
    const stalled = [...this.#held].filter(([, { state }]) => state === 'stalled')
    const write = stalled.find(([, { statement }]) => Boolean(statement.commitsMidway))
    // A second stalled statement must stay, to hold back further writes.
    if (write === undefined || stalled.length < 2) return
    this.#hasMadeRoom = true
    this.end(write[0])
  }

  /** Closes all held connections once one has not been seen in the server for too long. See `firstUnknownMs`. */
  #giveUpUnknown(nowMs: number): void {
    if (nowMs - this.#unknownAtMs > firstUnknownMs) this.#maxUnknownMs = firstUnknownMs
    this.#unknownAtMs = nowMs
    if ([...this.#held.values()].every(({ seenMs }) => nowMs - seenMs < this.#maxUnknownMs)) return
    this.#maxUnknownMs *= 4
    for (const client of this.#held.keys()) this.end(client)
  }
}
