import { fileURLToPath } from 'node:url'
import { freePorts } from '../../../server/free-ports.ts'
import { commandScript } from '../../node/local-cluster.ts'
import type { ProcessSpec } from '../../node/supervisor.ts'
import type { DemoServer } from './demo-server.ts'

export const agoraScript = (name: string): string =>
  fileURLToPath(new URL(`../../../../apps/agora/src/${name}.js`, import.meta.url))

/** What a cluster needs to carry a million agents. */
export const agoraCluster = {
  // One revision holds the changes of many agents, so the usual 25,000 would double the store.
  keepRevisions: 2_000,
} as const

/** Runs the parts of Agora on a local cluster, under its supervisor. Each step rejects with `unavailable` if its process ends too early. */
export class AgoraProcesses {
  /** `host:port` by name. A worker that starts again has a new one. */
  readonly workers = new Map<string, string>()
  readonly gatewayUrls: string[] = []
  /** The workers' model and its budget, in words. */
  model: string | undefined
  readonly #cluster: DemoServer

  constructor(cluster: DemoServer) {
    this.#cluster = cluster
  }

  /** Before the workers. Resolves with the number of agents that were not there yet. */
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
        const told = JSON.parse(line) as { done?: number; written?: number }
        if (told.done !== undefined) onProgress?.(told.done)
        written = told.written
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
    runtimeFlags: readonly string[] = [],
  ): Promise<void> {
    const { url } = this.#cluster
    const profiles = this.#cluster.places.length > 0 ? ['--profiles', `${url}?shards=agora.profiles`] : []
    const started = Array.from({ length: count }, (_, i) => `worker-${i + 1}`).map((name) =>
      this.#start({
        name,
        kind: 'worker',
        script: agoraScript('worker'),
        args: ['--store', url, ...profiles, '--id', name, ...args],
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

  /** The first listens on `port`, if that is free. */
  async startGateways(count: number, port = 0): Promise<void> {
    const { url } = this.#cluster
    const addresses = (await freePorts(count, port)).map((each) => `127.0.0.1:${each}`)
    const started = addresses.map((listen, i) =>
      this.#start({
        name: numbered('gateway', i, count),
        kind: 'gateway',
        script: commandScript,
        args: ['gateway', '--url', url, '--service', 'agora', '--listen', listen, '--head-sampling', '0.01'],
      }),
    )
    await Promise.all(started)
    this.gatewayUrls.push(...addresses.map((address) => `http://${address}`))
  }

  /** They share what `args` asks for, and run until they are stopped. Returns their names. */
  startLoads(count: number, args: readonly string[], onLine: (line: string, name: string) => void): string[] {
    const common = [
      '--url',
      this.gatewayUrls.join(','),
      '--seconds',
      '0',
      '--links',
      String(Math.min(64, this.workers.size)),
    ]
    return Array.from({ length: count }, (_, i) => {
      const name = numbered('load', i, count)
      this.#cluster.supervisor.add({
        name,
        kind: 'load',
        script: agoraScript('load'),
        args: [...common, '--part', `${i + 1}/${count}`, ...args],
        onLine: (line) => onLine(line, name),
      })
      return name
    })
  }

  /** Rejects when the process ends. */
  async endedEarly(name: string): Promise<never> {
    await this.#cluster.supervisor.exited(name)
    throw this.#cluster.supervisor.stoppedError(name)
  }

  /** Resolves at its first line. */
  #start(spec: ProcessSpec): Promise<string> {
    const { supervisor, places, consoleUrl } = this.#cluster
    // Without nodes, the console collects the traces.
    return supervisor.launch({ ...spec, ...(places.length === 0 && { env: { ALTHING_OTLP: consoleUrl } }) })
  }
}

function numbered(kind: string, index: number, count: number): string {
  return count === 1 ? kind : `${kind}-${index + 1}`
}
