import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { commitMs } from '../../apps/agora/src/app/api/beat.ts'
import { agoraCluster, AgoraProcesses } from '../../src/cli/cluster/agora-processes.ts'
import type { NodeStatus } from '../../src/cluster/node/node-status.ts'
import { LocalCluster, statusOf } from '../../src/server/local-cluster.ts'
import type { ProcessStatus } from '../../src/server/supervisor.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { eventually } from '../../test/engines/servers/server-process.ts'
import type { Order } from './probe.ts'
import { ProcessMeter, type Reading, sum } from './process-meter.ts'

const patienceMs = 180_000
const probe = `--import ${new URL('./probe.js', import.meta.url).href}`

export function layoutText(isSingle: boolean): string {
  return isSingle
    ? 'One node, one worker, one gateway and one load process'
    : 'Three nodes, two workers, two gateways and two load processes'
}

/** Nodes, workers and gateways on one folder, as real processes, and the means to measure them. */
export class Field {
  readonly cluster: LocalCluster
  readonly agora: AgoraProcesses
  readonly #world: ReturnType<typeof createNodeWorld>
  readonly #probes: string
  readonly #meter = new ProcessMeter()

  private constructor(cluster: LocalCluster, world: ReturnType<typeof createNodeWorld>, probes: string) {
    this.cluster = cluster
    this.agora = new AgoraProcesses(cluster)
    this.#world = world
    this.#probes = probes
  }

  /** Starts the nodes, and stops every process when `use` ends. */
  static async with<Result>(
    dataFolder: string,
    isSingle: boolean,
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
    const cluster = await LocalCluster.start({
      world,
      nodes: isSingle ? 1 : 3,
      dataFolder,
      lingerMs: commitMs,
      ...agoraCluster,
    })
    try {
      await cluster.ready(patienceMs)
      return await use(new Field(cluster, world, probes))
    } finally {
      await cluster.stop()
    }
  }

  /** The number of workers, of gateways and of load processes. */
  get width(): number {
    return Math.min(2, this.cluster.places.length)
  }

  /** Resolves when each gateway has served the agent's profile. */
  async serve(handle: string): Promise<void> {
    await Promise.all([this.agora.startWorkers(this.width), this.agora.startGateways(this.width)])
    for (const url of this.agora.gatewayUrls) {
      await eventually(`${url} answers`, patienceMs, async () => {
        const reply = await fetch(`${url}/agents/${handle}`, { signal: AbortSignal.timeout(10_000) })
        const text = await reply.text()
        if (!reply.ok) throw new Error(text)
      })
    }
  }

  read(): Reading {
    return this.#meter.read(this.cluster.supervisor.list())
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
