import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import { packageFolder } from '../processes/support/package-folder.ts'

const execute = promisify(execFile)

/** As on a user's terminal: without the settings of the npm and the vitest that run this. */
export const env = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !/^(npm_|NODE_ENV$|VITEST)/i.test(name)),
)

/** Resolves with what the program printed; rejects with that and its errors when it fails. */
export async function run(folder: string, program: string, ...args: readonly string[]): Promise<string> {
  const { stdout } = await execute(program, [...args], { cwd: folder, env, maxBuffer: 64 * 1024 * 1024 })
  return stdout.trim()
}

/** A repository of one commit, with the sources as they are now and nothing that was installed or built. */
export async function freshClone(folder: string): Promise<string> {
  const listed = await run(packageFolder, 'git', 'ls-files', '--cached', '--others', '--exclude-standard')
  for (const file of listed.split('\n')) {
    if (existsSync(join(packageFolder, file))) cpSync(join(packageFolder, file), join(folder, file))
  }
  const git = ['-c', 'user.name=test', '-c', 'user.email=test@localhost'] as const
  await run(folder, 'git', 'init', '--quiet')
  await run(folder, 'git', 'add', '--all')
  await run(folder, 'git', ...git, 'commit', '--quiet', '--message', 'Sources')
  return folder
}

/** An empty project that has installed `what`. */
export async function userFolder(folder: string, ...what: readonly string[]): Promise<string> {
  mkdirSync(folder)
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ private: true, type: 'module' }))
  await run(folder, 'npm', 'install', '--no-audit', '--no-fund', ...what)
  return folder
}

/** `npx althing up`, in a process group of its own. */
export class RunningCluster {
  readonly #npx: ChildProcess
  readonly #output: string[] = []

  private constructor(folder: string) {
    this.#npx = spawn('npx', ['althing', 'up', '--json'], {
      cwd: folder,
      env,
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
  }

  /** Resolves when it serves. */
  static async start(folder: string): Promise<RunningCluster> {
    const cluster = new RunningCluster(folder)
    await cluster.#ready()
    return cluster
  }

  async #ready(): Promise<void> {
    const { stdout, stderr } = this.#npx
    stderr?.on('data', (chunk: Buffer) => this.#output.push(chunk.toString('utf8')))
    for await (const line of createInterface({ input: stdout as NodeJS.ReadableStream })) {
      this.#output.push(line)
      if (line.startsWith('{')) return
    }
    throw new Error(`althing up ended before it was ready:\n${this.#output.join('\n')}`)
  }

  async stop(): Promise<void> {
    const ended = once(this.#npx, 'exit')
    process.kill(-(this.#npx.pid as number), 'SIGINT')
    await ended
  }
}
