import { fileURLToPath, pathToFileURL } from 'node:url'
import { installedEtcdVersion } from '../../test/engines/servers/etcd-servers.ts'
import { reservePorts } from '../../test/engines/servers/reserve-ports.ts'
import { eventually, ServerProcess } from '../../test/engines/servers/server-process.ts'
import type { PreviousRelease } from '../../test/processes/support/previous-release.ts'
import type { StoreDriver } from '../cluster.ts'
import { millisecondsOf } from '../milliseconds-of.ts'
import { OurDriver } from '../our-driver.ts'
import { LeanEtcdDriver } from '../peers/etcd-puts.ts'
import { connect } from 'node:net'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'

export const ourCommand = fileURLToPath(new URL('../../src/cli/main.js', import.meta.url))
const readyWithinMs = 600_000

export type FillingDriver = StoreDriver & {
  putMany(keys: readonly string[], valueOf: () => Uint8Array, deadlineMs: number): Promise<void>
}

/** One node of ours, or one etcd, on a folder that outlives it. */
export class SingleServer {
  readonly name: string
  readonly #process: ServerProcess
  readonly #port: number
  readonly #connect: () => Promise<FillingDriver>

  /** With `release`, its server and its client. */
  static async ours(folder: string, release?: PreviousRelease): Promise<SingleServer> {
    const [port = 0, http] = await reservePorts(2)
    const address = `127.0.0.1:${port}`
    const args = [
      'node',
      '--id',
      '1',
      '--members',
      `1=${address}`,
      '--data',
      folder,
      '--http',
      `127.0.0.1:${http}`,
    ]
    const { open } = (await import(
      release === undefined ? 'althing' : pathToFileURL(release.entry).href
    )) as typeof import('althing')
    const server = new ServerProcess(process.execPath, [release?.command ?? ourCommand, ...args])
    return new SingleServer(
      'althing',
      server,
      port,
      async () => new OurDriver(await open(`althing://${address}`)),
    )
  }

  /** With the largest quota that etcd advises, and as much history as we keep. */
  static async etcd(folder: string): Promise<SingleServer> {
    const [port = 0, peer] = await reservePorts(2)
    const flags = Object.entries({
      'data-dir': folder,
      'listen-client-urls': `http://127.0.0.1:${port}`,
      'advertise-client-urls': `http://127.0.0.1:${port}`,
      'listen-peer-urls': `http://127.0.0.1:${peer}`,
      'quota-backend-bytes': 8 * 1024 ** 3,
      'auto-compaction-mode': 'revision',
      'auto-compaction-retention': 25_000,
      'log-level': 'error',
    }).map(([name, value]) => `--${name}=${value}`)
    const driver = async (): Promise<FillingDriver> => new LeanEtcdDriver(port)
    return new SingleServer(`etcd ${installedEtcdVersion()}`, new ServerProcess('etcd', flags), port, driver)
  }

  private constructor(
    name: string,
    server: ServerProcess,
    port: number,
    driver: () => Promise<FillingDriver>,
  ) {
    this.name = name
    this.#process = server
    this.#port = port
    this.#connect = driver
  }

  get address(): string {
    return `127.0.0.1:${this.#port}`
  }

  get isRunning(): boolean {
    return this.#process.isRunning
  }

  get pid(): number {
    const { pid, log } = this.#process
    if (pid === undefined) throw new Error(`${this.name} has stopped:\n${log}`)
    return pid
  }

  async using<T>(work: (driver: FillingDriver) => Promise<T>): Promise<T> {
    const driver = await this.#connect()
    try {
      return await work(driver)
    } finally {
      await driver.close()
    }
  }

  /** Milliseconds until `ask` has its answer. */
  start(ask: (driver: FillingDriver) => Promise<unknown>): Promise<number> {
    return millisecondsOf(async () => {
      this.#process.start()
      // A client that finds no server backs off, which would count as start time.
      while (!(await this.#listens())) await sleep(10)
      await eventually(`${this.name} answers`, readyWithinMs, () => this.using(ask))
    })
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    if (this.#process.isRunning) process.kill(this.pid, signal)
    while (this.#process.isRunning) await sleep(10)
  }

  async #listens(): Promise<boolean> {
    if (!this.#process.isRunning) throw new Error(`${this.name} has stopped:\n${this.#process.log}`)
    const socket = connect(this.#port, '127.0.0.1')
    const isOpen = await once(socket, 'connect').then(
      () => true,
      () => false,
    )
    socket.destroy()
    return isOpen
  }
}
