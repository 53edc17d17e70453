// Patroni keeps a primary and a standby of PostgreSQL on three of our nodes, through etcd's JSON gateway and through ZooKeeper's protocol.
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { isOnPath } from '../../engines/servers/is-on-path.ts'
import {
  binaryFolder,
  postgresUnavailable,
  query,
  runAs,
  urlAt,
} from '../../engines/servers/postgres-server.ts'
import { reservePorts } from '../../engines/servers/reserve-ports.ts'
import { ServerProcess } from '../../engines/servers/server-process.ts'
import { eventually, Hopeless } from '../support/eventually.ts'
import { scratchFolder } from '../support/scratch-folder.ts'
import { bareEnvironment, startEndpointCluster } from './endpoint-cluster.ts'

/** Patroni needs all of PostgreSQL's programs, and PATH may link to only a few. */
function binaries(): string {
  return (
    binaryFolder() || dirname(realpathSync(execFileSync('which', ['initdb'], { encoding: 'utf8' }).trim()))
  )
}

class Patroni {
  readonly #process: ServerProcess
  readonly #data: string
  readonly #api: string
  readonly #postgres: string

  static async start(name: string, store: object): Promise<Patroni> {
    const [api = '', postgres = ''] = (await reservePorts(2)).map((port) => `127.0.0.1:${port}`)
    const patroni = new Patroni(name, store, api, postgres)
    onTestFinished(() => patroni.kill())
    return patroni
  }

  private constructor(name: string, store: object, api: string, postgres: string) {
    const folder = scratchFolder('patroni')
    this.#data = join(folder, 'data')
    this.#api = api
    this.#postgres = postgres
    const settings = {
      ...store,
      scope: 'shop',
      name,
      restapi: { listen: api, connect_address: api },
      watchdog: { mode: 'off' },
      bootstrap: {
        dcs: { ttl: 30, loop_wait: 2, retry_timeout: 10 },
        initdb: [{ auth: 'trust' }, 'no-sync'],
      },
      postgresql: {
        listen: postgres,
        connect_address: postgres,
        data_dir: this.#data,
        bin_dir: binaries(),
        pgpass: join(folder, 'pgpass'),
        authentication: {
          superuser: { username: 'postgres' },
          replication: { username: 'standby', password: 'standby' },
        },
        parameters: { unix_socket_directories: folder },
        basebackup: [{ checkpoint: 'fast' }, 'no-sync'],
      },
    }
    const file = join(folder, 'patroni.yml')
    writeFileSync(file, JSON.stringify(settings))
    this.#process = new ServerProcess('patroni', [file], { ...runAs(folder), env: bareEnvironment(folder) })
    this.#process.start()
  }

  get log(): string {
    return this.#process.log
  }

  /** Waits until `attempt` gives something. */
  async until(what: string, attempt: () => Promise<boolean>): Promise<void> {
    await eventually(what, () => {
      if (!this.#process.isRunning) throw new Hopeless('Patroni has ended')
      return attempt()
    }).catch((error: unknown) => expect.fail(`${String(error)}\n${this.log}`))
  }

  /** By the health checks that load balancers use. */
  becomes(role: 'primary' | 'replica'): Promise<void> {
    return this.until(`it is the ${role}`, async () => (await fetch(`http://${this.#api}/${role}`)).ok)
  }

  async status(): Promise<{ timeline: number; dcs_last_seen: number }> {
    return (await (await fetch(`http://${this.#api}/patroni`)).json()) as never
  }

  query(text: string): ReturnType<typeof query> {
    return query(urlAt(this.#postgres), text)
  }

  /** With its PostgreSQL, as when the machine stops. It gives no lock back. */
  async kill(): Promise<void> {
    if (!this.#process.isRunning) return
    await this.#process.kill()
    const file = join(this.#data, 'postmaster.pid')
    if (existsSync(file)) process.kill(Number.parseInt(readFileSync(file, 'utf8'), 10), 'SIGQUIT')
  }
}

test.for([
  ['etcd3', 'etcd'],
  ['zookeeper', 'zookeeper'],
] as const)(
  'Patroni on %s keeps its primary when our leader is killed, and fails over when the primary is',
  async ([api, endpoint], { skip }) => {
    skip(
      !isOnPath('patroni') || postgresUnavailable() !== undefined,
      'Patroni or PostgreSQL is not installed',
    )
    const { doors, killLeader } = await startEndpointCluster(endpoint)
    const first = await Patroni.start('first', { [api]: { hosts: doors } })
    await first.becomes('primary')
    await first.query('create table orders as select 1 as id')
    const second = await Patroni.start('second', { [api]: { hosts: doors } })
    await second.becomes('replica')

    await killLeader()
    // By then a lease or a session that was no longer renewed would have ended.
    const pastTtl = Date.now() / 1_000 + 32
    for (const each of [first, second])
      await each.until('it reads the store again', async () => (await each.status()).dcs_last_seen > pastTtl)
    await first.query('insert into orders values (2)')
    await second.until('the row is replicated', async () => (await second.query('table orders')).length === 2)
    expect(first.log).not.toMatch(/demot/i)
    expect(await second.query('select pg_is_in_recovery() as is')).toEqual([{ is: true }])

    await first.kill()
    await second.becomes('primary')
    await second.until(
      'it takes a write',
      async () => (await second.query('insert into orders values (3) returning id')).length > 0,
    )
    expect(await second.query('select id from orders order by id')).toEqual([{ id: 1 }, { id: 2 }, { id: 3 }])
    expect((await second.status()).timeline).toBe(2)
  },
)
