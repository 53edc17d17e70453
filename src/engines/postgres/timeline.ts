import type { World } from '../../core/contracts/world.ts'
import { backendMarker } from './inspect-backends.ts'
import { type PostgresClient, processIdOf, type QueryConfig, type Row, types } from './library.ts'
import type { Place } from './place.ts'
import { isMissingTableError, isFailoverGuardError, otherServer } from './postgres-errors.ts'
import { adoptTimeline, currentTimeline, tableOid } from './sql/timeline.ts'

/** How often the timeline is adopted again, since replication settings change without a restart. */
const recheckMs = 30_000
const maxRuns = 8
const replaced =
  "the store's tables were restored or created again while this process ran: writes may be lost, and fencing tokens may have repeated"
/** A SQL expression whose value changes when the server restarts, or the tables are replaced. */
const instanceOf = ({ schema }: Place): string =>
  `concat((date_part('epoch', pg_postmaster_start_time()) * 1000)::bigint, '/', ${tableOid(schema)})`

/** Whether no pooler is in between. A pooler makes up the process id that it gives its clients. */
export function isDirect(client: PostgresClient, serverPid: unknown): boolean {
  return processIdOf(client) === serverPid
}

/**
 * Detects PostgreSQL failovers and restores, by letting statements run only on a primary whose WAL timeline the store
 * has recorded. The check is added to the first statement of each connection. Behind a pooler it is added to all,
 * because a pooler can switch servers under an open connection. See
 * `docs/design/restores.md#postgresql-checks-its-timeline`.
 */
export class Timeline {
  /** The start times of the latest servers. */
  runs: readonly string[] = []
  readonly #world: World
  readonly #place: Place
  /** The WAL timeline, or empty if the server does not reveal it. */
  #timeline = ''
  #server = ''
  /** Connections that need no further check. Absent behind a pooler. */
  #checked: WeakSet<PostgresClient> | undefined
  #seenRevision = 0
  #dueMs = -Infinity

  constructor(world: World, place: Place) {
    this.#world = world
    this.#place = place
  }

  get isDue(): boolean {
    return this.#world.clock.monotonicMs() >= this.#dueMs
  }

  get isPooled(): boolean {
    return this.#checked === undefined
  }

  /** Identifies the server's run. No write has been lost for as long as this stays the same. */
  get server(): string {
    return this.#server
  }

  /** Records a revision that the server has acknowledged. */
  see(revision: number): void {
    if (revision > this.#seenRevision) this.#seenRevision = revision
  }

  /**
   * Records the server's current WAL timeline, which changes with each failover, so that statements can run
   * again. This is one transaction, which completes even if the caller gives up.
   */
  async adopt(client: PostgresClient): Promise<void> {
    const text = `set local statement_timeout = 0; ${adoptTimeline(this.#place.schema, this.#seenRevision)};
select coalesce(current_setting('althing.timeline', true), '') as timeline, ${instanceOf(this.#place)} as instance, pg_backend_pid() as pid`
    type Results = [
      set: unknown,
      adopt: unknown,
      select: { rows: [{ timeline: string; instance: string; pid: number }] },
    ]
    const [, , { rows }] = (await client.query({ text, types })) as unknown as Results
    const { timeline, instance, pid } = rows[0]
    if (this.#timeline !== '' && timeline !== '' && timeline !== this.#timeline)
      this.#world.logger.log(
        'warn',
        'PostgreSQL has failed over: revisions and fencing tokens skip ahead so that none is reused; no action is needed',
        { store: this.#place.name, timeline },
      )
    const [run, table] = instance.split('/') as [string, string]
    if (this.#server !== '' && !this.#server.endsWith(`/${table}`))
      this.#world.logger.log('error', replaced, { store: this.#place.name })
    if (run !== this.runs.at(-1)) this.runs = [...this.runs, run].slice(-maxRuns)
    this.#timeline = timeline
    this.#server = timeline + instance
    this.#checked = isDirect(client, pid) ? new WeakSet() : undefined
    this.#dueMs = this.#world.clock.monotonicMs() + recheckMs
  }

  /** Runs a statement, guarded if need be. If it has reached another server, it adopts that one and retries once. */
  async query(client: PostgresClient, config: QueryConfig): Promise<readonly Row[]> {
    const checked = this.#checked
    try {
      if (checked?.has(client) === true) return (await client.query({ ...config, types })).rows
      const { rows } = await client.query(this.#guarded(client, config))
      checked?.add(client)
      return rows
    } catch (error) {
      // A dump may be about to replace the schema under the open connections.
      if (isMissingTableError(error)) this.#dueMs = -Infinity
      if (!isFailoverGuardError(error)) throw error
      await this.adopt(client)
      return (await client.query(this.#guarded(client, config))).rows
    }
  }

  /** Wraps a statement so that it fails, before it does anything, unless the server is the adopted one. */
  #guarded(client: PostgresClient, { text, values = [], name }: QueryConfig): QueryConfig {
    const isKnown = this.#timeline !== ''
    const marker = backendMarker(`$${values.length + 2}`)
    const server = `case when pg_is_in_recovery() then 'standby' when ${marker} then ${isKnown ? currentTimeline : "''"} || ${instanceOf(this.#place)} end`
    // The guard is null, or else a cast that fails. Plain SQL has no other way to raise an error.
    const guard = `('${otherServer}' || nullif(${server}, $${values.length + 1}))::int`
    // A WITH clause that writes must stay at the top level.
    const at = /^with \w+ as \((?:delete|insert|update) /.test(text) ? text.lastIndexOf(') select ') + 2 : 0
    return {
      text: text.startsWith('call ')
        ? `${text.slice(0, -'null)'.length)}${guard}::text)`
        : `${text.slice(0, at)}select * from (${text.slice(at)}) guarded where (select ${guard} is null)`,
      values: [...values, this.#server, processIdOf(client) ?? 0],
      // The two guarded texts need prepared statements of their own.
      name: name && `${name}${isKnown ? 3 : 2}`,
      types,
    }
  }
}
