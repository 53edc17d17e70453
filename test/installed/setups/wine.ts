import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { scratchFolder } from '../../processes/support/scratch-folder.ts'
import { env } from '../user-folder.ts'
import { binaryOf } from './runtimes.ts'

/** Wine 8 fails a connection that asks for TCP keep-alive while it connects, as Node's own `fetch` does. */
const withoutKeepAlive = "require('node:net').Socket.prototype.setKeepAlive = function () { return this }"

/** The Windows build of Node.js, in a Windows 10 of its own. */
export class Wine {
  readonly #prefix = scratchFolder('wine')
  readonly #env = {
    ...env,
    WINEPREFIX: this.#prefix,
    WINEDEBUG: '-all',
    LC_ALL: 'C.UTF-8',
    NODE_OPTIONS: `--require Z:${this.#prefix}/preload.cjs`,
  }

  static async start(): Promise<Wine> {
    const wine = new Wine()
    writeFileSync(join(wine.#prefix, 'preload.cjs'), withoutKeepAlive)
    await wine.#run(wine.#prefix, ['winecfg', '-v', 'win10'])
    return wine
  }

  /** Resolves with the standard output; rejects with the errors when it fails. */
  async node(folder: string, ...args: readonly string[]): Promise<string> {
    return await this.#run(folder, [await binaryOf('Node.js for Windows'), ...args])
  }

  /** Ends all processes of this Windows. */
  async stop(): Promise<void> {
    // It fails when there are none.
    await promisify(execFile)('wineserver', ['--kill'], { env: this.#env }).catch(() => {})
  }

  /** The output goes to files, because Node.js for Windows cannot use a pipe of Linux. */
  async #run(folder: string, args: readonly string[]): Promise<string> {
    const files = ['stdout.txt', 'stderr.txt'].map((name) => join(folder, name))
    const descriptors = files.map((file) => openSync(file, 'w'))
    const child = spawn('wine', args, { cwd: folder, env: this.#env, stdio: ['ignore', ...descriptors] })
    for (const descriptor of descriptors) closeSync(descriptor)
    const [code] = await once(child, 'exit')
    const [stdout = '', stderr] = files.map((file) => readFileSync(file, 'utf8').trim())
    if (code !== 0) throw new Error(`${args.join(' ')} ended with ${code}:\n${stdout}\n${stderr}`)
    return stdout
  }
}
