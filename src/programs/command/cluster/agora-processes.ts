import { fileURLToPath } from 'node:url'
import { freePorts } from '../../../server/free-ports.ts'
import { commandScript } from '../../node/local-cluster.ts'
import type { ProcessSpec } from '../../node/supervisor.ts'
import type { DemoServer } from './demo-server.ts'

export const agoraScript = (name: string): string =>
  fileURLToPath(new URL(`../../../../apps/agora/src/${name}.js`, import.meta.url))

/** The settings that a cluster needs to hold a million agents. */
export const agoraCluster = {
  // One revision holds the changes of many agents, so the usual 25,000 would double the store.
  keepRevisions: 2_000,
} as const

// Runs the processes of Agora, the example application, under the demo's supervisor. Each method rejects with
// `unavailable` if its process ends too early.
export class AgoraProcesses {
  /** Each worker's `host:port`, by name. It changes when the worker restarts. */
  readonly workers = new Map<string, string>()
  readonly gatewayUrls: string[] = []
  /** A description of the workers' language model and its budget. */
  model: string | undefined
  readonly #cluster: DemoServer

  constructor(cluster: DemoServer) {
    this.#cluster = cluster
  }

  /** Creates the agents; call it before starting workers. Resolves with the number of new agents. */
  async populate(
    agents: number,
    onProgress?: (done: number) => void,
    args: readonly string[] = [],
  ): Promise<number> {
    const { supervisor, url } = this.#cluster
    let written: number | undefined
    supervisor.add({
      name: 'populate',
      kind: 'load',
      script: agoraScript('populate'),
      args: ['--store', url, '--agents', String(agents), ...args],
      onLine: (line) => {
        const progress = JSON.parse(line) as { done?: number; written?: number }
        if (progress.done !== undefined) onProgress?.(progress.done)
        written = progress.written
      },
    })
    await supervisor.exited('populate')
    if (written === undefined) throw supervisor.stoppedError('populate')
    supervisor.forget('populate')
    return written
  }

  async startWorkers(
    count: number,
    args: readonly string[] = [],
    {
      runtimeFlags = [],
      addresses = [],
    }: Partial<Record<'runtimeFlags' | 'addresses', readonly string[]>> = {},
  ): Promise<void> {
    const { url } = this.#cluster
    const profiles = this.#cluster.places.length > 0 ? ['--profiles', `${url}?shards=agora.profiles`] : []
    const started = Array.from({ length: count }, (_, i) => `worker-${i + 1}`).map((name, i) =>
      this.#start({
        name,
        kind: 'worker',
        script: agoraScript('worker'),
        args: [
          '--store',
          url,
          ...profiles,
          '--id',
          name,
          ...args,
          ...(addresses[i] ? ['--listen', addresses[i]] : []),
        ],
        runtimeFlags,
        onLine: (line) => {
          if (!line.startsWith('{"event":"ready"')) return
          const { address, model } = JSON.parse(line) as { address: string; model?: string }
          this.workers.set(name, address)
          this.model = model
        },
      }),
    )
    await Promise.all(started)
  }

  /** The first gateway listens on `port`, if that is free. */
  async startGateways(count: number, port = 0, args: readonly string[] = []): Promise<void> {
    const { url } = this.#cluster
    const addresses = (await freePorts(count, port)).map((each) => `127.0.0.1:${each}`)
    const common = ['gateway', '--url', url, '--service', 'agora', '--head-sampling', '0.01', ...args]
    const started = addresses.map((listen, i) =>
      this.#start({
        name: numbered('gateway', i, count),
        kind: 'gateway',
        script: commandScript,
        args: [...common, '--listen', listen],
      }),
    )
    await Promise.all(started)
    this.gatewayUrls.push(...addresses.map((address) => `http://${address}`))
  }

  /** Starts load generators, which share the load in `args` and run until stopped. Returns their names. */
  startLoads(count: number, args: readonly string[], onLine: (line: string, name: string) => void): string[] {
    const links = String(Math.min(64, this.workers.size))
    const common = ['--url', this.gatewayUrls.join(','), '--seconds', '0', '--links', links]
    return Array.from({ length: count }, (_, i) => {
      const name = numbered('load', i, count)
      this.#cluster.supervisor.add({
        name,
        kind: 'load',
        script: agoraScript('load'),
        args: [...common, '--part', `${i + 1}/${count}`, ...args],
        onLine: (line) => onLine(line, name),
        // Its audit waits up to 10 s for requests in flight, and 15 s for cached counts.
        graceMs: 60_000,
      })
      return name
    })
  }

  /** Rejects when the process ends. */
  async endedEarly(name: string): Promise<never> {
    await this.#cluster.supervisor.exited(name)
    throw this.#cluster.supervisor.stoppedError(name)
  }

  /** Starts a process, and resolves with its first line of output. */
  #start(spec: ProcessSpec): Promise<string> {
    const { supervisor, places, consoleUrl } = this.#cluster
    // Without nodes, the console collects the traces.
    return supervisor.launch({ ...spec, ...(places.length === 0 && { env: { ALTHING_OTLP: consoleUrl } }) })
  }
}

function numbered(kind: string, index: number, count: number): string {
  return count === 1 ? kind : `${kind}-${index + 1}`
}
