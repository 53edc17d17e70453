import { join } from 'node:path'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import type { ErrorJson } from 'althing'
import { Child } from '../processes/support/child.ts'
import { eventually } from '../processes/support/eventually.ts'
import { scratchFolder } from '../processes/support/scratch-folder.ts'

export interface Answer {
  readonly code: number | null
  readonly answer: unknown
}

type Environment = Readonly<Record<string, string>>

/** Resolves with the exit code and what was printed: JSON, or the text of a command that was run under a lock. */
export async function runCommand(
  script: string,
  args: readonly string[],
  env: Environment = {},
): Promise<Answer> {
  const isText = args.includes('--')
  const child = Child.script(script, isText ? args : [...args, '--json'], { env })
  const { code } = await child.ending()
  const printed = child.lines.join('\n') || child.errors.trim()
  return { code, answer: isText || printed === '' ? printed : (JSON.parse(printed) as unknown) }
}

function wasLate({ answer }: Answer): boolean {
  const { code, outcome } = (answer as { readonly error?: ErrorJson } | undefined)?.error ?? {}
  return (code === 'timeout' || code === 'unavailable') && outcome !== 'unknown'
}

/** What a command that succeeds prints. */
export async function done(running: Promise<Answer>): Promise<Readonly<Record<string, unknown>>> {
  const { code, answer } = await running
  if (code !== 0) throw new Error(`a command ended with ${code}: ${JSON.stringify(answer)}`)
  return answer as Readonly<Record<string, unknown>>
}

/** A cluster of one node, run by the `althing` command of any release. */
export class NodeOfRelease {
  readonly url: string
  readonly http: string
  /** For its HTTP API. Releases without a console token ignore it. */
  readonly token = 'the-token-of-the-console'
  readonly #script: string
  readonly #process: Child

  /** `althing node`, with a snapshot now and then. */
  static async start(script: string, folder: string, cluster = 'recorded'): Promise<NodeOfRelease> {
    const [port, httpPort] = (await reservePorts(2)) as [number, number]
    const address = `127.0.0.1:${port}`
    const place = ['--id', '1', '--members', `1=${address}`, '--cluster', cluster]
    const data = ['--data', folder, '--http', `127.0.0.1:${httpPort}`, '--snapshot-entries', '30']
    const node = new NodeOfRelease(script, ['node', ...place, ...data], { port, httpPort })
    await node.#process.event({ event: 'listening' })
    return node
  }

  /** `althing restore`, then the node of the new cluster. */
  static async restore(
    script: string,
    backup: string,
    flags: readonly string[] = [],
  ): Promise<NodeOfRelease> {
    const folder = scratchFolder('restored')
    const place = ['--data', folder, '--members', '1=127.0.0.1:1']
    const { clusterId } = await done(runCommand(script, ['restore', backup, ...place, ...flags]))
    return await NodeOfRelease.start(script, join(folder, 'node-1'), String(clusterId))
  }

  /** `althing dev` */
  static async startDev(script: string, folder: string): Promise<NodeOfRelease> {
    const [port, httpPort] = (await reservePorts(2)) as [number, number]
    const places = ['--port', String(port), '--http-port', String(httpPort), '--data', folder]
    const node = new NodeOfRelease(script, ['dev', ...places, '--json'], { port, httpPort })
    await node.#process.event({ url: node.url })
    return node
  }

  private constructor(
    script: string,
    args: readonly string[],
    { port, httpPort }: { readonly port: number; readonly httpPort: number },
  ) {
    this.url = `althing://127.0.0.1:${port}`
    this.http = `http://127.0.0.1:${httpPort}`
    this.#script = script
    this.#process = Child.script(script, args, { env: { ALTHING_CONSOLE_TOKEN: this.token } })
  }

  /**
   * Runs a command as an operator would, with the node's address for `$URL`. On a busy machine the node may be late: then it is
   * run again.
   */
  async run(args: readonly string[], env: Environment = {}): Promise<Answer> {
    const given = args.map((arg) => arg.replace('$URL', this.url))
    const all = { ALTHING_URL: this.url, ...env }
    return await eventually('the node answers', async () => {
      const answer = await runCommand(this.#script, given, all)
      return wasLate(answer) ? undefined : answer
    })
  }

  /** As a crash leaves it. */
  kill(): Promise<void> {
    return this.#process.kill()
  }
}
