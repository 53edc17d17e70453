import { AlthingError } from '../althing.ts'
import { ProcessUsage } from './process-usage.ts'
import { ThinkingWatch, type WorkerThinking } from './thinking-watch.ts'
import type {
  ClusterEvent,
  Fault,
  NodeFacts,
  ShownProcess,
  SupervisedProcess,
  WallState,
  WorkerFacts,
} from './wall-state.ts'

export interface ClusterWatchOptions {
  /** `host:port` of the supervisor's control server. */
  readonly control: string | undefined
  /** `host:port` of each node's HTTP API. */
  readonly nodes: readonly string[]
  /** Answers for discovery where there are no nodes. */
  readonly console?: string | undefined
  /** Of the nodes' consoles, or of `console`. */
  readonly token?: string | undefined
  /** The workers' name in discovery. */
  readonly service: string
}

interface Instance {
  readonly id: string
  readonly address: string
}

const maxEvents = 200
const looksPerDiscovery = 10
const replyTimeoutMs = 1_500

/** Asks the supervisor, the nodes and the workers how they are, and notes what changes. So it also sees faults that were made elsewhere. */
export class ClusterWatch {
  readonly #options: ClusterWatchOptions
  readonly #usage = new ProcessUsage()
  readonly #thinking = new ThinkingWatch()
  #supervised: readonly (SupervisedProcess & Pick<ShownProcess, 'cpuPercent' | 'memoryBytes'>)[] | undefined
  #nodes = new Map<string, NodeFacts>()
  #workers = new Map<string, WorkerFacts>()
  #addresses: readonly Instance[] = []
  #gateway: string | undefined
  /** The nodes that answered last. */
  #answering: readonly string[] = []
  #looks = 0
  #leader: { readonly name: string; readonly term: number } | undefined
  #events: readonly ClusterEvent[] = []
  #listing: Promise<void> = Promise.resolve()

  constructor(options: ClusterWatchOptions) {
    this.#options = options
  }

  get events(): readonly ClusterEvent[] {
    return this.#events
  }

  get processes(): ShownProcess[] | undefined {
    return this.#supervised?.map((each) =>
      each.state === 'running'
        ? { ...each, node: this.#nodes.get(each.name), worker: this.#workers.get(each.name) }
        : each,
    )
  }

  get links(): WallState['links'] {
    const [node] = this.#answering
    return { agora: this.#gateway && `http://${this.#gateway}/`, console: node && `http://${node}/` }
  }

  get thinking(): WallState['thinking'] {
    return this.#thinking.current
  }

  get awake(): number | undefined {
    const counts = [...this.#workers.values()].flatMap(({ awake }) => awake ?? [])
    return counts.length === 0 ? undefined : counts.reduce((sum, count) => sum + count)
  }

  /** Never rejects: a process that does not answer is shown as silent. */
  async look(): Promise<void> {
    await this.#list()
    await Promise.all([this.#askNodes(), this.#askWorkers()])
    const workers = this.#supervised?.filter(({ kind, state }) => kind === 'worker' && state === 'running')
    const isDue = this.#looks++ % looksPerDiscovery === 0
    const [instances, gateways] = await Promise.all([
      isDue || this.#workers.size !== workers?.length ? this.#discover(this.#options.service) : undefined,
      isDue || this.#gateway === undefined ? this.#discover('gateway') : undefined,
    ])
    this.#addresses = instances ?? this.#addresses
    this.#gateway = gateways?.map(({ address }) => address).sort()[0] ?? this.#gateway
  }

  /** Gives the supervisor's own answer. Rejects with `not-found` or `unavailable` when there is no supervisor. */
  async act(name: string, fault: Fault): Promise<Response> {
    const { control } = this.#options
    if (control === undefined)
      throw new AlthingError('not-found', 'faults need a supervisor: use `althing demo`', { outcome: 'none' })
    const reply = await fetch(`http://${control}/processes/${encodeURIComponent(name)}/${fault}`, {
      method: 'POST',
      signal: AbortSignal.timeout(10_000),
    }).catch((cause: unknown) => {
      throw new AlthingError('unavailable', 'the supervisor does not answer', { outcome: 'unknown', cause })
    })
    const answer: unknown = await reply.json()
    await this.#list()
    return Response.json(answer, { status: reply.status })
  }

  /** One after the other, so that an older list never follows a newer one. */
  #list(): Promise<void> {
    this.#listing = this.#listing.then(async () => {
      const now = await jsonAt<SupervisedProcess[]>(this.#options.control, '/processes')
      if (now === undefined) return
      for (const each of now) {
        const before = this.#supervised?.find(({ name }) => name === each.name)
        if (before !== undefined) for (const kind of changesOf(before, each)) this.#note(each.name, kind)
      }
      this.#supervised = now.map((each) => ({ ...each, ...this.#usage.of(each.name, each.pid) }))
    })
    return this.#listing
  }

  async #askNodes(): Promise<void> {
    const answers = await Promise.all(
      this.#options.nodes.map(async (address) => {
        const status = await jsonAt<NodeFacts & { id: number }>(address, '/api/v1/status')
        if (status === undefined) return []
        const { id, role, term, keys } = status
        return [[`node-${id}`, { role, term, keys }] as const]
      }),
    )
    this.#nodes = new Map(answers.flat())
    this.#answering = this.#options.nodes.filter((_, i) => answers[i]?.length === 1)
    for (const [name, { role, term }] of this.#nodes) {
      // A deposed leader that does not know it yet has a lower term.
      if (role !== 'leader' || term <= (this.#leader?.term ?? -1)) continue
      if (this.#leader !== undefined) this.#note(name, 'leads')
      this.#leader = { name, term }
    }
  }

  async #askWorkers(): Promise<void> {
    const isUp = (id: string) => this.#supervised?.find(({ name }) => name === id)?.state !== 'paused'
    const known = this.#addresses.filter(({ id }) => isUp(id))
    const answers = await Promise.all(
      known.map(async ({ id, address }) => {
        const [metrics, thinking] = await Promise.all([
          textAt(address, '/metrics'),
          jsonAt<WorkerThinking>(address, '/thinking'),
        ])
        if (thinking !== undefined) this.#thinking.add(id, thinking, performance.now())
        return metrics === undefined ? [] : [[id, workerFactsOf(metrics)] as const]
      }),
    )
    this.#workers = new Map(answers.flat())
  }

  async #discover(service: string): Promise<readonly Instance[] | undefined> {
    const { token } = this.#options
    const root = token === undefined ? '' : `/t/${encodeURIComponent(token)}`
    const path = `${root}/api/v1/services/${encodeURIComponent(service)}`
    return (await jsonAt<{ instances: Instance[] }>(this.#answering[0] ?? this.#options.console, path))
      ?.instances
  }

  #note(process: string, kind: ClusterEvent['kind']): void {
    this.#events = [...this.#events, { atMs: Date.now(), process, kind }].slice(-maxEvents)
  }
}

/** A process may have died and started again between two looks. */
export function changesOf(before: SupervisedProcess, now: SupervisedProcess): ClusterEvent['kind'][] {
  const isNew = now.starts > before.starts
  const changes: ClusterEvent['kind'][] = []
  if (isNew) changes.push(...(before.state === 'stopped' ? [] : ['stopped' as const]), 'started')
  if (now.state !== (isNew ? 'running' : before.state))
    changes.push(now.state === 'running' ? 'resumed' : now.state)
  return changes
}

function workerFactsOf(metrics: string): WorkerFacts {
  const gauge = (name: string): number | undefined => {
    const value = new RegExp(`^${name} (\\d+)$`, 'm').exec(metrics)?.[1]
    return value === undefined ? undefined : Number(value)
  }
  return { online: gauge('agora_agents_online') ?? 0, awake: gauge('agora_agents_awake') }
}

async function textAt(address: string | undefined, path: string): Promise<string | undefined> {
  if (address === undefined) return undefined
  try {
    const reply = await fetch(`http://${address}${path}`, { signal: AbortSignal.timeout(replyTimeoutMs) })
    const text = await reply.text()
    return reply.ok ? text : undefined
  } catch {
    return undefined
  }
}

async function jsonAt<Answer>(address: string | undefined, path: string): Promise<Answer | undefined> {
  try {
    const text = await textAt(address, path)
    return text === undefined ? undefined : (JSON.parse(text) as Answer)
  } catch {
    return undefined
  }
}
