import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { request as httpRequest } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { delimiter, dirname, join } from 'node:path'
import { execFileSync } from 'node:child_process'
import { reservePorts } from '../../engines/servers/reserve-ports.ts'
import { Child, command } from '../support/child.ts'
import { eventually, Hopeless } from '../support/eventually.ts'
import { scratchFolder } from '../support/scratch-folder.ts'
import { type DeployedNode, findProgram, present, type Probe, type Program } from './deployment.ts'

export const busybox = findProgram('busybox')

const ports = [7400, 7500, 2379, 2181]
const addressOrPath = /([a-z\d][a-z\d.-]*):(7400|7500|2379|2181)\b|(?<![\w/:])\/(?:var|etc|opt)\/[\w./-]+/g
const installedCommand = '/opt/althing/node_modules/.bin/althing'

/** Runs the programs of a deployment on this machine. Each host gets free ports of the loopback address, and each volume a temporary folder. */
export class Stage {
  readonly #folder = scratchFolder('deploy')
  readonly #bin = join(this.#folder, 'bin')
  readonly #ports: ReadonlyMap<string, number | undefined>
  readonly #children: Child[] = []

  static async create(nodes: readonly Program[]): Promise<Stage> {
    const addresses = nodes.flatMap(({ host }) => ports.map((port) => `${host}:${port}`))
    const free = await reservePorts(addresses.length)
    return new Stage(new Map(addresses.map((address, i) => [address, free[i]])))
  }

  /** The commands are those of the image: BusyBox's, and `althing`. */
  private constructor(portsByAddress: ReadonlyMap<string, number | undefined>) {
    this.#ports = portsByAddress
    mkdirSync(this.#bin)
    const script = `#!/bin/sh\nexec '${process.execPath}' '${command}' "$@"\n`
    writeFileSync(join(this.#bin, 'althing'), script, { mode: 0o755 })
    const applets = execFileSync('sh', ['-c', 'command -v busybox'], { encoding: 'utf8' }).trim()
    for (const name of ['sh', 'wget', 'sleep']) symlinkSync(applets, join(this.#bin, name))
  }

  /** `text` with the addresses and paths of this machine. Throws for a host that no node has, and for a path outside the program's volumes. */
  local(program: Program, text: string): string {
    return text.replaceAll(addressOrPath, (found, host?: string, port?: string) =>
      host === undefined ? this.#path(program, found) : this.#address(program, host, Number(port)),
    )
  }

  write(program: Program, path: string, content: string | Uint8Array): void {
    const file = this.local(program, path)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, content)
  }

  start(program: Program): Child {
    const [name = '', ...args] = program.argv.map((each) => this.local(program, each))
    const env = Object.entries(program.env).map(([key, value]) => [key, this.local(program, value)] as const)
    const PATH = `${this.#bin}${delimiter}${process.env['PATH']}`
    const child = Child.program(name, args, { cwd: this.#folder, env: { ...Object.fromEntries(env), PATH } })
    this.#children.push(child)
    return child
  }

  /** Resolves with its output. Rejects if it fails. */
  async run(program: Program): Promise<string> {
    const child = this.start(program)
    const { code } = await child.ending()
    if (code !== 0) throw new Error(`${program.argv.join(' ')} ended with ${code}:\n${child.errors}`)
    return child.lines.join('\n')
  }

  async passes(node: Program, probe: Probe): Promise<boolean> {
    if ('argv' in probe) return (await this.start({ ...node, ...probe }).ended).code === 0
    const url = this.local(node, probe.url)
    // As a kubelet calls: by the pod's address, and without checking the certificate.
    const options = { headers: { host: '10.1.2.3:7500' }, rejectUnauthorized: false, agent: false }
    return await new Promise((resolve) => {
      const request = url.startsWith('https:') ? httpsRequest : httpRequest
      const asked = request(url, options, (answer) => resolve(answer.resume().statusCode === 200))
      asked.on('error', () => resolve(false)).end()
    })
  }

  /** Waits for the probe, but not for a node that has ended. */
  async untilPasses(node: Program, child: Child, probe: Probe): Promise<void> {
    await child.event({ event: 'listening' })
    await eventually(`${node.host} passes its probe`, async () => {
      if (!child.isRunning) throw new Hopeless(child.errors)
      return await this.passes(node, probe)
    })
  }

  /** Resolves with the exit code: `null` if it had to be killed. */
  async stop(
    { stopSignal, graceMs }: Pick<DeployedNode, 'stopSignal' | 'graceMs'>,
    child: Child,
  ): Promise<number | null> {
    child.signal(stopSignal)
    const timer = setTimeout(() => child.signal('SIGKILL'), graceMs)
    const { code } = await child.ended
    clearTimeout(timer)
    return code
  }

  async close(): Promise<void> {
    await Promise.all(this.#children.map((child) => child.kill()))
  }

  #address(program: Program, host: string, port: number): string {
    const owner = ['0.0.0.0', '127.0.0.1'].includes(host) ? program.host : host
    const local = present(this.#ports.get(`${owner}:${port}`), `node at ${owner}:${port}`)
    // 127.1 is the loopback address too, but a node applies its rules for other machines to it.
    return `${host === '0.0.0.0' ? '127.1' : '127.0.0.1'}:${local}`
  }

  #path({ volumes, host }: Program, path: string): string {
    if (path === installedCommand) return join(this.#bin, 'althing')
    const mount = Object.keys(volumes).find((each) => `${path}/`.startsWith(`${each}/`))
    if (mount === undefined) throw new Error(`${path} is in no volume of ${host}`)
    const volume = join(this.#folder, 'volumes', present(volumes[mount], 'volume'))
    mkdirSync(volume, { recursive: true })
    return volume + path.slice(mount.length)
  }
}
