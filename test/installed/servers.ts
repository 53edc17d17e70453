// What the programs of these tests talk to.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { inject, onTestFinished } from 'vitest'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import { folderWith } from './programs.ts'

/** `althing dev` of the installed package. */
export class DevNode {
  readonly url: string
  readonly #child: ChildProcess

  private constructor(child: ChildProcess, url: string) {
    this.#child = child
    this.url = url
  }

  static async start(): Promise<DevNode> {
    const command = join(inject('project'), 'node_modules/.bin/althing')
    const [port, httpPort] = await reservePorts(2)
    const child = spawn(command, ['dev', '--json', '--port', `${port}`, '--http-port', `${httpPort}`], {
      cwd: folderWith({}),
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    for await (const line of createInterface({ input: child.stdout }))
      return new DevNode(child, (JSON.parse(line) as { url: string }).url)
    throw new Error('althing dev ended before it was ready')
  }

  async stop(): Promise<void> {
    const ended = once(this.#child, 'exit')
    this.#child.kill('SIGINT')
    await ended
  }
}

/** Hangs up on every client, until the test ends. `reached` resolves with the first. */
export async function startListener(): Promise<{
  readonly address: string
  readonly reached: Promise<unknown>
}> {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => void server.close())
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    reached: once(server, 'connection'),
  }
}
