import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { agoraCluster, AgoraProcesses } from '../../src/programs/command/cluster/agora-processes.ts'
import { type DemoServer, useServer } from '../../src/programs/command/cluster/demo-server.ts'
import type { NodeStatus } from '../../src/cluster/node/node-status.ts'
import { freePorts } from '../../src/server/free-ports.ts'
import { LocalCluster, statusOf } from '../../src/programs/node/local-cluster.ts'
import { type ProcessStatus, Supervisor } from '../../src/programs/node/supervisor.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { eventually } from '../../test/engines/servers/server-process.ts'
import { PostgresServer, postgresUnavailable } from '../../test/engines/servers/postgres-server.ts'
import type { AgoraLayout } from '../options.ts'
import type { Counts, Order } from './probe.ts'
import { ProcessMeter, type Reading, sum } from './process-meter.ts'

const patienceMs = 180_000
const probe = `--import ${new URL('./probe.js', import.meta.url).href}`

/** Full garbage collections decide the server's p99. docs/internals/agora.md explains each flag. */
const embeddedFlags = [
  '--max-semi-space-size=64',
  '--initial-old-space-size=550',
  '--heap-growing-percent=80',
  '--external-memory-accounted-in-global-limit',
  '--v8-pool-size=1',
]

const isKnownFlag = (flag: string): boolean => spawnSync(process.execPath, [flag, '--eval', '0']).status === 0

export const embeddedRuntimeFlags = (): string[] => embeddedFlags.filter(isKnownFlag)

export const postgresName = 'postgres'

export const layoutTexts: Readonly<Record<AgoraLayout, string>> = {
  cluster: 'Three nodes, two workers, two gateways and two load processes',
  single: 'One node, one worker, one gateway and one load process',
  embedded: 'One server process on `file:` and one load process',
  shared: 'Two server processes that share a folder, and one load process',
  postgres: 'PostgreSQL, two workers, two gateways and two load processes',
}

/** Nodes, workers and gateways on one folder, as real processes, and the means to measure them. */
export class Field {
  readonly cluster: DemoServer
  /** In place of the nodes. */
  readonly postgres: PostgresServer | undefined
  readonly agora: AgoraProcesses
  readonly #world: ReturnType<typeof createNodeWorld>
  readonly #probes: string
  readonly #layout: AgoraLayout
  readonly #meter = new ProcessMeter()

  private constructor(
    cluster: DemoServer,
    world: ReturnType<typeof createNodeWorld>,
    probes: string,
    postgres: PostgresServer | undefined,
    layout: AgoraLayout,
  ) {
    this.#layout = layout
    this.postgres = postgres
    this.cluster = cluster
    this.agora = new AgoraProcesses(cluster)
    this.#world = world
    this.#probes = probes
  }

  /** Starts the nodes, and stops every process when `use` ends. */
  static async with<Result>(
    dataFolder: string,
    layout: AgoraLayout,
    use: (field: Field) => Promise<Result>,
  ): Promise<Result> {
    const probes = path.resolve(dataFolder, 'probes')
    const { NODE_OPTIONS: given = '' } = process.env
    mkdirSync(probes, { recursive: true })
    Object.assign(process.env, {
      AGORA_PROBES: probes,
      NODE_OPTIONS: given.includes(probe) ? given : `${given} ${probe}`,
    })
    const world = createNodeWorld({ dataFolder, logger: new NodeLogger('warn') })
    const missing = layout === 'postgres' ? postgresUnavailable() : undefined
    if (missing !== undefined) throw new Error(missing)
    const postgres = layout === 'postgres' ? await PostgresServer.start() : undefined
    let cluster: DemoServer | undefined
    try {
      if (layout === 'embedded' || layout === 'shared') cluster = embeddedIn(world, dataFolder)
      cluster ??=
        postgres === undefined
          ? await LocalCluster.start({
              world,
              nodes: layout === 'single' ? 1 : 3,
              dataFolder,
              ...agoraCluster,
            })
          : await useServer(world, postgres.url, dataFolder)
      await cluster.ready(patienceMs)
      return await use(new Field(cluster, world, probes, postgres, layout))
    } finally {
      await cluster?.stop()
      await postgres?.stop()
    }
  }

  /** The worker has the store in its own process, and there is no gateway. */
  get isEmbedded(): boolean {
    return this.cluster.url.startsWith('file:')
  }

  /** The load processes of a capacity search read their rate from it. */
  get rateFile(): string {
    return path.join(this.#probes, 'rate')
  }

  /** The number of workers, of gateways and of load processes. */
  get width(): number {
    return this.isEmbedded || this.cluster.places.length === 1 ? 1 : 2
  }

  /** Starts the workers and gateways, and waits for their first answers. */
  async serve(handle: string): Promise<void> {
    // The load gives up after 10 s, so a longer wait would start work that nobody awaits.
    const args = ['--link-wait', '3']
    if (this.isEmbedded) {
      const addresses = (await freePorts(this.#layout === 'shared' ? 2 : 1)).map(
        (port) => `127.0.0.1:${port}`,
      )
      await this.agora.startWorkers(addresses.length, args, {
        runtimeFlags: embeddedRuntimeFlags(),
        addresses,
      })
      this.agora.gatewayUrls.push(...addresses.map((address) => `http://${address}`))
    } else
      await Promise.all([this.agora.startWorkers(this.width, args), this.agora.startGateways(this.width)])
    await this.answers(handle)
  }

  /** Resolves when the agent's actor has answered at each public address. */
  async answers(handle: string): Promise<void> {
    for (const url of this.agora.gatewayUrls) {
      await eventually(`${url} answers`, patienceMs, async () => {
        const reply = await fetch(`${url}/agents/${handle}`, { signal: AbortSignal.timeout(10_000) })
        const text = await reply.text()
        if (!reply.ok) throw new Error(text)
      })
    }
  }

  read(): Reading {
    const server =
      this.postgres === undefined ? [] : [{ name: postgresName, kind: 'node', pid: this.postgres.pid }]
    return this.#meter.read([...server, ...this.cluster.supervisor.list()])
  }

  running(kind?: ProcessStatus['kind']): (ProcessStatus & { readonly pid: number })[] {
    return this.cluster.supervisor
      .list()
      .flatMap((each) =>
        each.pid !== undefined && (kind ?? each.kind) === each.kind ? { ...each, pid: each.pid } : [],
      )
  }

  leader(): Promise<NodeStatus> {
    return eventually('a node leads', patienceMs, async () => {
      const statuses = await Promise.all(
        this.cluster.places.map(({ address, cluster }) => statusOf(this.#world, address, cluster)),
      )
      const leader = statuses.find((status) => status?.role === 'leader')
      if (leader === undefined) throw new Error('none says so')
      return leader
    })
  }

  /** Bytes of heap and buffers that these processes hold in all, after a full collection. That pauses them. */
  async weigh(kind: ProcessStatus['kind']): Promise<number> {
    return sum((await this.order('weigh', this.running(kind))).map(Number))
  }

  /** Of the embedded server. Only differences between two readings mean anything. */
  async counts(): Promise<Counts> {
    const [answer] = await this.order('count', this.running('worker'))
    return JSON.parse(answer as string) as Counts
  }

  async awakeAgents(): Promise<number> {
    const { workers } = this.agora
    const counts = [...workers.keys()].map((name) =>
      eventually(`${name} has metrics`, patienceMs, async () => {
        const metrics = await (await fetch(`http://${workers.get(name)}/metrics`)).text()
        return Number(/^agora_agents_awake (\d+)$/m.exec(metrics)?.[1])
      }),
    )
    return sum(await Promise.all(counts))
  }

  /** Has the probe in each of the processes do it, and resolves with their answers as JSON. */
  order(
    order: Order,
    processes: readonly { readonly name: string; readonly pid: number }[],
  ): Promise<string[]> {
    writeFileSync(path.join(this.#probes, 'order'), order)
    const answers = processes.map(async ({ name, pid }) => {
      const file = path.join(this.#probes, String(pid))
      process.kill(pid, 'SIGUSR2')
      const answer = await eventually(`${name} answers ${order}`, patienceMs, async () =>
        readFileSync(file, 'utf8'),
      )
      rmSync(file)
      return answer
    })
    return Promise.all(answers)
  }
}

function embeddedIn(world: ReturnType<typeof createNodeWorld>, dataFolder: string): DemoServer {
  const supervisor = new Supervisor(world, path.join(dataFolder, 'logs'))
  return {
    url: `file:${path.resolve(dataFolder, 'embedded')}`,
    supervisor,
    places: [],
    controlAddress: '',
    consoleUrl: '',
    consoleToken: '',
    ready: async () => {},
    stop: () => supervisor.stop(),
  }
}
