import { execFileSync } from 'node:child_process'
import { chmodSync, chownSync, readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import pg from 'pg'
import { waitTimeoutMs } from '../../levels/level.ts'
import { copyTemplate, initdbFlags, type MakeData, madeBy } from './postgres-data.ts'
import { reservePorts } from './reserve-ports.ts'
import { isOnPath } from './is-on-path.ts'
import { eventually, type RunAs, ServerProcess, temporaryFolder } from './server-process.ts'

const readyWithinMs = waitTimeoutMs
const debianFolder = '/usr/lib/postgresql'

/** `undefined` where a real PostgreSQL can be started. */
export function postgresUnavailable(): string | undefined {
  if (binaryFolder() === undefined)
    return 'PostgreSQL is neither on PATH nor where Debian has it (package postgresql-15; npm run servers installs it as root)'
  if (process.getuid?.() === 0 && accountOf('postgres') === undefined)
    return 'PostgreSQL refuses to run as root, and there is no account postgres to run it as'
  return undefined
}

/** A real PostgreSQL on a free port of 127.0.0.1, with its data in a folder of its own. */
export class PostgresServer {
  /** `host:port` */
  readonly address: string
  readonly #process: ServerProcess
  readonly #removeData: () => void

  private constructor(server: ServerProcess, address: string, removeData: () => void) {
    this.#process = server
    this.address = address
    this.#removeData = removeData
  }

  /** `settings` are those of `postgresql.conf`; the rest are its defaults. Resolves when it answers a query. */
  static start(
    settings: Readonly<Record<string, string>> = {},
    env: NodeJS.ProcessEnv = {},
  ): Promise<PostgresServer> {
    return PostgresServer.#startOn(copyTemplate, settings, env)
  }

  /** One that says everything in German. `undefined` where the system has no means for it. */
  static async startInGerman(): Promise<PostgresServer | undefined> {
    const locales = temporaryFolder('locales')
    chmodSync(locales.path, 0o755)
    const name = 'de_DE.UTF-8'
    try {
      execFileSync('localedef', ['-i', 'de_DE', '-f', 'UTF-8', path.join(locales.path, name)], {
        stdio: 'pipe',
      })
    } catch {
      return undefined
    }
    return await PostgresServer.start({ lc_messages: name }, { LOCPATH: locales.path })
  }

  /** A hot standby of this server, which follows it. */
  standby(settings: Readonly<Record<string, string>> = {}): Promise<PostgresServer> {
    const [host, port] = this.address.split(':') as [string, string]
    const source = ['-h', host, '-p', port, '-U', 'postgres', '--checkpoint=fast', '--no-sync']
    return PostgresServer.#startOn(madeBy('pg_basebackup', ...source, '--write-recovery-conf'), settings)
  }

  /** Starts a copy as from a snapshot of the disk: on the same timeline. */
  snapshot(): Promise<PostgresServer> {
    return PostgresServer.#startOn(madeBy('pg_basebackup', '-d', this.url, '--checkpoint=fast', '--no-sync'))
  }

  /** Shuts this server down, and runs `pg_upgrade` into a new one with the programs in `binaries`. */
  async upgrade(binaries: string): Promise<PostgresServer> {
    const hasChecksums = (await this.query('show data_checksums'))[0]?.['data_checksums'] === 'on'
    const next = await PostgresServer.#startOn(
      madeBy('initdb', ...initdbFlags, hasChecksums ? '-k' : '--no-data-checksums'),
      {},
      {},
      binaries,
    )
    const [from, to] = [await this.#shutDown(), await next.#shutDown()]
    const [port] = (await reservePorts(1)) as [number]
    const flags = [
      '-b',
      from.binaries,
      '-d',
      from.data,
      '-D',
      to.data,
      '-U',
      'postgres',
      `-p${port}`,
      `-P${port}`,
      '--no-sync',
    ]
    execFileSync(path.join(binaries, 'pg_upgrade'), flags, {
      ...runAs(path.dirname(to.data)),
      stdio: 'pipe',
      encoding: 'utf8',
    })
    await next.restart()
    return next
  }

  async #shutDown(): Promise<Record<'data' | 'binaries', string>> {
    const [folders] = await this.query(
      `select current_setting('data_directory') as data, setting as binaries from pg_config where name = 'BINDIR'`,
    )
    signal(this.pid as number, 'SIGINT')
    await eventually('PostgreSQL shuts down', readyWithinMs, async () => {
      if (this.#process.isRunning) throw new Error('not yet')
    })
    return folders as Record<'data' | 'binaries', string>
  }

  static async #startOn(
    makeData: MakeData,
    settings: Readonly<Record<string, string>> = {},
    env: NodeJS.ProcessEnv = {},
    binaries = binaryFolder() as string,
  ): Promise<PostgresServer> {
    const folder = temporaryFolder('postgres')
    const [port] = (await reservePorts(1)) as [number]
    const as = { ...runAs(folder.path), env: { ...process.env, ...env } }
    const data = path.join(folder.path, 'data')
    makeData(data, binaries, as)
    const all = {
      listen_addresses: '127.0.0.1',
      unix_socket_directories: '',
      max_connections: '200',
      ...settings,
    }
    const flags = Object.entries(all).flatMap(([name, value]) => ['-c', `${name}=${value}`])
    const server = new ServerProcess(
      path.join(binaries, 'postgres'),
      ['-D', data, '-p', String(port), ...flags],
      as,
    )
    const started = new PostgresServer(server, `127.0.0.1:${port}`, folder.remove)
    await started.#serve()
    return started
  }

  get pid(): number | undefined {
    return this.#process.pid
  }

  get url(): string {
    return urlAt(this.address)
  }

  /** One statement by a connection of its own. */
  query(text: string): Promise<readonly Readonly<Record<string, unknown>>[]> {
    return query(this.url, text)
  }

  /** Changes a setting, and waits until new sessions have it. */
  async set(name: string, value: string): Promise<void> {
    await this.query(`alter system set ${name} = '${value}'`)
    await this.query('select pg_reload_conf()')
    await eventually(`${name} changes`, readyWithinMs, async () => {
      if ((await this.query(`show ${name}`))[0]?.[name] !== value) throw new Error('not yet')
    })
  }

  /** SIGKILL to the server and all that it has started, as when the machine stops. */
  async kill(): Promise<void> {
    const started = this.#workers()
    const gone = this.#process.kill()
    for (const pid of started) signal(pid, 'SIGKILL')
    await gone
  }

  /** SIGKILL to one process that serves a client: the server then starts all of them anew, and recovers, by itself. */
  async killBackend(): Promise<void> {
    const [row] = await this.query(
      `select pid from pg_stat_activity where backend_type = 'client backend' and pid <> pg_backend_pid() limit 1`,
    )
    if (typeof row?.['pid'] === 'number') signal(row['pid'], 'SIGKILL')
    await this.#answers()
  }

  /** On the same data and port; resolves when it answers a query. */
  async restart(): Promise<void> {
    await this.#serve()
  }

  /** Resolves when none of its processes moves any more. */
  async pause(): Promise<void> {
    await this.#process.pause()
    for (const pid of this.#workers()) signal(pid, 'SIGSTOP')
  }

  resume(): void {
    for (const pid of this.#workers()) signal(pid, 'SIGCONT')
    this.#process.resume()
  }

  async stop(): Promise<void> {
    await this.kill()
    this.#removeData()
  }

  async #serve(): Promise<void> {
    try {
      await eventually('PostgreSQL starts', readyWithinMs, async () => {
        if (!this.#process.isRunning) this.#process.start()
        await this.query('select 1')
      })
    } catch (error) {
      throw new Error(`PostgreSQL did not start:\n${this.#process.log}`, { cause: error })
    }
  }

  async #answers(): Promise<void> {
    await eventually('PostgreSQL answers', readyWithinMs, () => this.query('select 1'))
  }

  #workers(): readonly number[] {
    const { pid } = this.#process
    if (pid === undefined) return []
    try {
      return readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean).map(Number)
    } catch {
      return []
    }
  }
}

export function urlAt(address: string): string {
  return `postgres://postgres@${address}/postgres`
}

export async function query(
  url: string,
  text: string,
): Promise<readonly Readonly<Record<string, unknown>>[]> {
  const client = new pg.Client({ connectionString: url, connectionTimeoutMillis: 5_000 })
  client.on('error', () => undefined)
  await client.connect()
  try {
    return ((await client.query(text)) as { readonly rows: readonly Readonly<Record<string, unknown>>[] })
      .rows
  } finally {
    await client.end()
  }
}

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name)
  } catch {
    // It has ended by itself.
  }
}

export function binaryFolder(): string | undefined {
  if (isOnPath('postgres') && isOnPath('initdb')) return ''
  try {
    const versions = readdirSync(debianFolder).sort((a, b) => Number(b) - Number(a))
    return versions.length === 0 ? undefined : path.join(debianFolder, versions[0] as string, 'bin')
  } catch {
    return undefined
  }
}

export function runAs(folder: string): RunAs {
  if (process.getuid?.() !== 0) return { cwd: folder }
  const account = accountOf('postgres') as { uid: number; gid: number }
  chownSync(folder, account.uid, account.gid)
  return { ...account, cwd: folder }
}

function accountOf(name: string): { readonly uid: number; readonly gid: number } | undefined {
  const line = readFileSync('/etc/passwd', 'utf8')
    .split('\n')
    .find((each) => each.startsWith(`${name}:`))
  const [, , uid, gid] = line?.split(':') ?? []
  return uid === undefined || gid === undefined ? undefined : { uid: Number(uid), gid: Number(gid) }
}
