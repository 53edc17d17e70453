// A real PostgreSQL under the virtual loop, which stands still while a statement is in flight.
// The server decides the order of concurrent statements, so a seed may not repeat exactly.
import { tmpdir } from 'node:os'
import { declaredAdapters } from '../../src/blocks/declared-adapters.ts'
import { runFormat } from '../../src/blocks/workflows/adapters/postgres/run-format.ts'
import { dataTables, signalKinds } from '../../src/blocks/workflows/adapters/postgres/sql/tables.ts'
import { type RunFormat, type RunTables, runFormatOf } from '../../src/blocks/workflows/storage/run-tables.ts'
import { moveAllRuns } from '../../src/blocks/workflows/adapters/leveled/upgrade-runs.ts'
import { decorated } from '../../src/core/base/decorated.ts'
import type { Store } from '../../src/core/contracts/store.ts'
import type { Random, World } from '../../src/core/contracts/world.ts'
import { connectPostgres, type PostgresAccess } from '../../src/engines/postgres/open-postgres-store.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { PostgresServer } from '../engines/servers/postgres-server.ts'
import { type Client, type CrashingJobs, cutOff } from './crashing-jobs.ts'
import type { VirtualLoop } from './virtual-loop.ts'

const runTables = ['runs', 'run_steps', 'run_tags', 'run_signals']
const allTables = [...runTables, 'run_receipts', 'run_sessions', 'run_watches', 'keys', 'history']

/** Takes the store back to the first level, and empties it. */
const reset = `
  set search_path = althing;
  drop trigger if exists older_releases on keys;
  drop trigger if exists level_stays on keys;
  delete from migrations where version > 1000;
  ${allTables.map((table) => `delete from ${table};`).join('\n')}`

export class PostgresPlace {
  /** How many runs the upgrades have found in keys. Workers have moved others before. */
  moved = 0
  /** While it is cut off, no start, signal or other commit from outside a task reaches the tables. */
  link: Client = { isCutOff: false }
  readonly #server: PostgresServer
  readonly #world = createNodeWorld({ dataFolder: tmpdir(), logger: { log: () => {} } })
  #store!: Store
  #loop!: VirtualLoop

  private constructor(server: PostgresServer) {
    this.#server = server
  }

  static async start(): Promise<PostgresPlace> {
    const place = new PostgresPlace(await PostgresServer.start())
    const store = await place.#connect()
    await (await runFormatOf(store))?.prepare()
    await store.close()
    return place
  }

  async emptyStore(loop: VirtualLoop, isOnTables: boolean): Promise<Store> {
    await this.#server.query(reset)
    const store = await this.#connect(loop)
    this.#store = store
    this.#loop = loop
    this.link = { isCutOff: false }
    if (isOnTables) await this.#raise(true)
    return decorated<Store>(store, {
      txn: (...args) => loop.waitFor(store.txn(...args)),
      range: (...args) => loop.waitFor(store.range(...args)),
    })
  }

  /** Workers have some time to meet the new level by themselves, before the rest is moved. */
  async upgrade(parts: { readonly store: Store; readonly world: World }, random: Random): Promise<void> {
    const pause = (): Promise<void> => this.#loop.sleep(Math.floor(3_000 ** random.float()) - 1)
    await pause()
    await this.#loop.waitFor(this.#raise(false))
    await pause()
    let moved = 0
    await moveAllRuns(parts, (count) => (moved = count))
    this.moved += moved
  }

  async keptSignals(id: string): Promise<{ readonly value: string }[]> {
    const rows = await this.#query(
      `select id, body from althing.run_signals where kind = ${signalKinds.kept}`,
    )
    return rows.filter((row) => row['id'] === id).map((row) => JSON.parse(row['body'] as string))
  }

  async tablesWithRuns(): Promise<string[]> {
    const each = runTables.map((table) => `select '${table}' as name from althing.${table}`)
    return (await this.#query(each.join(' union '))).map((row) => row['name'] as string)
  }

  /** Returns what puts the rows back. */
  async backUp(): Promise<() => Promise<unknown>> {
    const each = (statement: (table: string) => string): string => dataTables.map(statement).join(';')
    await this.#query(
      each(
        (table) => `drop table if exists old_${table}; create table old_${table} as table althing.${table}`,
      ),
    )
    return () =>
      this.#query(
        each((table) => `delete from althing.${table}; insert into althing.${table} table old_${table}`),
      )
  }

  async rows(): Promise<string[]> {
    const each = dataTables.map((table) => `select t::text as text from althing.${table} t`)
    return (await this.#query(each.join(' union all '))).map((row) => row['text'] as string)
  }

  endProgram(): Promise<void> {
    return this.#store.close()
  }

  stop(): Promise<void> {
    return this.#server.stop()
  }

  #query(text: string): ReturnType<PostgresServer['query']> {
    return this.#loop.waitFor(this.#server.query(text))
  }

  async #raise(onlyIfNew: boolean): Promise<void> {
    const outcome = await (await runFormatOf(this.#store))?.raise(onlyIfNew)
    if (outcome !== 'raised') throw new Error(`the level was not raised: ${outcome}`)
  }

  #connect(loop?: VirtualLoop): Promise<Store> {
    const postgresRuns = async (access: PostgresAccess) =>
      loop === undefined ? runFormat(access) : heldFormat(access, loop, () => this.link)
    const options = { url: this.#server.url, schema: 'althing', timeoutMs: 60_000 }
    return connectPostgres(this.#world, options, { ...declaredAdapters(), postgresRuns })
  }
}

function heldFormat(
  access: PostgresAccess,
  loop: VirtualLoop,
  link: () => Client,
): ReturnType<typeof runFormat> {
  const run: PostgresAccess['connection']['run'] = (...args) => loop.waitFor(access.connection.run(...args))
  const format = runFormat({ ...access, connection: decorated(access.connection, { run }) })
  const open: RunFormat['open'] = (parts, jobs) => {
    const tables = format.open(parts, jobs)
    const commit: RunTables['commit'] = async (given, options) => {
      if (link().isCutOff) throw cutOff
      const isWritten = await tables.commit(given, options)
      if (isWritten) (jobs as CrashingJobs).add(given.wake)
      return isWritten
    }
    return decorated(tables, { commit })
  }
  return { ...format, open }
}
