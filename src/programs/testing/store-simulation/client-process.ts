import type { Credentials } from '../../../cluster/access/access-control.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { ClusterStore } from '../../../engines/cluster/cluster-store.ts'
import { NodeClient } from '../../../cluster/client/node-client.ts'
import { SeededRandom } from '../../../testing/world/seeded-random.ts'
import type { SimulatedProcess } from '../../../testing/world/simulated-process.ts'
import type { Simulation } from '../../../testing/world/simulation.ts'
import type { StoreConfiguration } from '../../../testing/store-simulation/configuration.ts'
import type { Observations } from '../../../testing/store-simulation/observations.ts'
import type { Tokens } from './outsiders.ts'
import type { ClientCounts } from './reached.ts'
import { openClusterStore } from '../../../blocks/open-stores.ts'

/** What a client's program gets. */
export interface ClientContext extends ClientOptions {
  readonly world: World
  readonly store: ClusterStore
  /** Unique to this start of the process. */
  readonly name: string
  readonly random: SeededRandom
  /** Present if access control is on. */
  readonly credentials?: Credentials
  /** The true simulated time, which clock faults do not affect. */
  nowMs(): number
}

export type ClientProgram = (context: ClientContext) => Promise<void>

export interface ClientOptions {
  readonly simulation: Simulation
  readonly configuration: StoreConfiguration
  readonly observations: Observations
  readonly counts: ClientCounts
  /** The addresses of the nodes 1, 2, … */
  readonly endpoints: readonly string[]
  /** The group whose store the clients use. Default: the cluster's own. */
  readonly group?: string
  /** Present if the run uses access control. The tokens are filled in once that is on. */
  readonly tokens?: Tokens
  /** True once the clients are asked to finish. */
  isStopping(): boolean
}

/** A simulated client of the store, on a machine of its own. After a crash, its program restarts under a new name. */
export class ClientProcess {
  readonly process: SimulatedProcess
  /** True once its program has finished since the process last started. */
  isDone = false

  constructor(options: ClientOptions, name: string, program: ClientProgram) {
    this.process = options.simulation.process(name, (world) => this.#run(options, name, program, world))
  }

  async #run(options: ClientOptions, name: string, program: ClientProgram, world: World): Promise<void> {
    const { simulation, configuration, endpoints, group, tokens } = options
    const uniqueName = `${name}.${this.process.startCount}`
    const random = simulation.random(`client/${uniqueName}`)
    this.isDone = false
    while (tokens !== undefined && tokens.reader === undefined) await pause(world, 20)
    const credentials = tokens?.root === undefined ? undefined : { token: tokens.root }
    const store = openClusterStore(world, {
      endpoints: random.shuffle(endpoints),
      timeoutMs: configuration.callTimeoutMs,
      group,
      credentials,
    })
    const nowMs = (): number => simulation.nowMs
    await program({ ...options, world, store, name: uniqueName, random, credentials, nowMs })
    await store.close()
    this.isDone = true
  }
}

/** Makes calls at one node, over a connection of their own. */
export async function atNode<T>(
  { world, credentials }: Pick<ClientContext, 'world' | 'credentials'>,
  address: string,
  timeoutMs: number,
  ask: (client: NodeClient) => Promise<T>,
): Promise<T> {
  const client = await NodeClient.open(world, address, { timeoutMs, credentials })
  return await ask(client).finally(() => client.close())
}
