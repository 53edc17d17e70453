import { withoutCredentials } from '../../../core/base/url-text.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { SimulatedPlace } from '../../../world/simulated-place.ts'
import type { SimulatedProcess } from '../../../testing/world/simulated-process.ts'
import type { Simulation } from '../../../testing/world/simulation.ts'
import type { Faults } from './faults.ts'
import type { Life } from './life.ts'
import { LossyServer } from './lossy-server.ts'
import { ModelledStore, modelOf } from './modelled-store.ts'
import type { ServerSetUps } from './options.ts'
import { openClusterNode } from '../../../blocks/open-node.ts'

interface Servers {
  readonly nodes: readonly SimulatedProcess[]
  readonly endpoints: readonly string[]
  readonly lossy: LossyServer | undefined
}

/** Describes the servers that a URL needs. */
interface Wanted {
  readonly engine: string
  /** Two stores that have one of these keys in common share their servers. */
  readonly keys: readonly string[]
  readonly size: number
  readonly clusterId?: string | undefined
  readonly losesWrites?: boolean
}

/** Fewer heartbeats and smaller files than in production, since idle nodes and restarts take most of the real time. */
const cheapSettings = { raft: { heartbeatMs: 250 }, files: { segmentBytes: 64 * 1024 } }

/** Simulates the servers behind the URLs that a scenario opens. Each starts when a process first opens it. */
export class SimulatedServers {
  readonly #simulation: Simulation
  readonly #faults: Faults
  readonly #setUps: ServerSetUps
  readonly #byKey = new Map<string, Servers>()
  readonly #counts = new Map<string, number>()

  constructor(simulation: Simulation, faults: Faults, setUps: ServerSetUps) {
    this.#simulation = simulation
    this.#faults = faults
    this.#setUps = setUps
  }

  /** Opens a store for a simulated process. `openOwn` is Althing's ordinary `open`, which serves its own engines. */
  async open(
    life: Life,
    ...[url, options, openOwn]: Parameters<SimulatedPlace['openStore']>
  ): Promise<Store> {
    if (openOwn !== undefined && /^(memory|file):/.test(url)) return await openOwn(url)
    const [, scheme = '', hostList = '', pathAndQuery = ''] =
      /^(\w+):\/\/(?:[^/?#]*@)?([^/?#]+)(.*)$/.exec(url) ?? []
    const hosts = hostList.split(',')
    if (scheme === 'althing' && openOwn !== undefined) {
      const { clusterId } = options
      const { endpoints } = this.#find({ engine: 'node', keys: hosts, size: hosts.length, clusterId })
      return await openOwn(`althing://${endpoints.join(',')}${pathAndQuery}`)
    }
    const model = modelOf(scheme, this.#setUps)
    if (model === undefined)
      throw invalidArgument('url', withoutCredentials(url), "of the form 'ENGINE://HOST:PORT'")
    const { engine, capabilities } = model
    const losesWrites = capabilities.durability === 'memory'
    const { nodes, endpoints, lossy } = this.#find({
      ...{ engine, losesWrites },
      keys: hosts.map((host) => `${engine}://${host}${storeNameIn(pathAndQuery)}`),
      size: engine === 'etcd' ? hosts.length : 1,
    })
    const store = new ModelledStore(life.world, { endpoints, timeoutMs: options.timeoutMs }, model, {
      lossy,
      drawLostAnswer: () => this.#faults.at(life.name, 'write', ['lost-answer']),
      acknowledged: () => this.#faults.exposeServer(nodes[0] as SimulatedProcess),
    })
    return await store.connected()
  }

  #find(wanted: Wanted): Servers {
    const known = wanted.keys.map((key) => this.#byKey.get(key)).find((each) => each !== undefined)
    const servers = known ?? this.#start(wanted)
    for (const key of wanted.keys) this.#byKey.set(key, servers)
    return servers
  }

  #start({ engine, size, clusterId = 'simulated', losesWrites }: Wanted): Servers {
    const before = this.#counts.get(engine) ?? 0
    this.#counts.set(engine, before + size)
    const members = Array.from({ length: size }, (_, i) => {
      // A scenario's process cannot have this name, because of the underscore.
      const name = `${engine}_${before + i + 1}`
      return { id: i + 1, name, address: `${name}:7400` }
    })
    const lossy = losesWrites === true ? new LossyServer(this.#simulation) : undefined
    const settings = {
      clusterId,
      members: members.map(({ id, address }) => ({ id, address })),
      ...cheapSettings,
    }
    const nodes = members.map(({ id, name }) =>
      this.#simulation.process(name, async (world) => {
        await openClusterNode({ ...settings, id, world: lossy?.started(world) ?? world })
      }),
    )
    for (const node of nodes) this.#faults.exposeAlways(node, true)
    return { nodes, lossy, endpoints: members.map(({ address }) => address) }
  }
}

/** One server holds many stores, which differ by database, schema or prefix. */
function storeNameIn(pathAndQuery: string): string {
  const { pathname, searchParams } = new URL(pathAndQuery, 'http://host')
  return `${pathname.replace(/^\/0?$/, '')}?${searchParams.get('schema') ?? searchParams.get('prefix') ?? 'althing'}`
}
