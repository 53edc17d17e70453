import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { Child } from '../../processes/support/child.ts'
import { eventually, Hopeless } from '../../processes/support/eventually.ts'

interface Instance {
  readonly child: Child
  readonly port: number
}

/** Processes of the agents template. Each uses its own name as the model's, so the model sees who calls. */
export class Fleet {
  readonly serving = new Map<string, Instance>()
  readonly started: Child[] = []
  readonly #folder: string
  readonly #env: Record<string, string>
  readonly #sockets = new Set<Socket>()
  readonly #proxy = createServer((socket) => {
    const port = this.serving.get(this.#preferred)?.port ?? this.nextPort()
    this.#sockets.add(socket)
    pipeline(socket, connect(port, '127.0.0.1'), socket, () => this.#sockets.delete(socket))
  })
  #preferred = ''
  #requests = 0

  constructor(folder: string, env: Record<string, string>) {
    this.#folder = folder
    this.#env = env
  }

  async start(name: string): Promise<void> {
    const tools = this.#env['TOOLS_URL'] ?? ''
    const env = {
      ...this.#env,
      MODEL: name,
      TOOLS_URL: tools && `${tools}/${name}`,
      HOST: '127.0.0.1',
      PORT: '0',
    }
    const child = Child.script(join(this.#folder, 'dist', 'main.js'), [], { env })
    this.started.push(child)
    const line = await eventually(`${name} listens`, () => {
      if (!child.isRunning) throw new Hopeless(child.errors)
      return child.lines[0]
    })
    this.serving.set(name, { child, port: Number(line.split(':').at(-1)) })
  }

  stop(name: string, signal: NodeJS.Signals): Child {
    const { child } = this.serving.get(name) as Instance
    this.serving.delete(name)
    child.signal(signal)
    return child
  }

  nextPort(): number {
    return [...this.serving.values()][this.#requests++ % this.serving.size]?.port as number
  }

  /** One address for the browser, in front of all processes. */
  async listen(): Promise<string> {
    await once(this.#proxy.listen(0, '127.0.0.1'), 'listening')
    return `http://127.0.0.1:${(this.#proxy.address() as AddressInfo).port}`
  }

  /** Moves the browser's connections to this process, for as long as it serves. */
  routeBrowserTo(name: string): void {
    this.#preferred = name
    for (const socket of this.#sockets) socket.destroy()
  }

  async close(): Promise<void> {
    this.#proxy.close()
    await Promise.all(this.started.map((child) => child.kill()))
  }
}
