import type { World } from '../../../core/contracts/world.ts'
import type { ServiceInstance } from '../discovery-types.ts'
import { CheckDuty } from '../check-duty.ts'
import { type Freshness, ServiceCatalogue } from '../service-catalogue.ts'
import type { ClusterNode } from '../../../cluster/node/cluster-node.ts'
import type { ClusterStore } from '../../../engines/cluster/cluster-store.ts'
import { DnsServer } from './dns/dns-server.ts'
import type { NodeStores } from '../../../server/node-stores.ts'
import type { BackgroundPlugin, BackgroundService, NodeChecks } from '../../../server/background-plugin.ts'

export interface NodeServicesOptions {
  readonly world: World
  readonly node: ClusterNode
  readonly stores: NodeStores
  readonly checks: NodeChecks
  /** The `host:port` of the DNS server. Without it, the node serves no DNS. */
  readonly dns?: string
}

/** A node's part in service discovery: it mirrors the registry, serves DNS, and runs health checks when elected. */
export class NodeServices {
  readonly #options: NodeServicesOptions
  readonly #store: ClusterStore
  readonly #catalogue: ServiceCatalogue
  #dns: DnsServer | undefined
  #duty: CheckDuty | undefined
  #isClosed = false

  /** Rejects with `unavailable` when the address for DNS is taken. */
  static async start(options: NodeServicesOptions): Promise<NodeServices> {
    const services = new NodeServices(options)
    const { dns: listen, world } = options
    try {
      if (listen !== undefined) {
        services.#dns = await DnsServer.start({ world, listen, directory: services.#catalogue })
      }
      return services
    } catch (error) {
      await services.close()
      throw error
    }
  }

  private constructor(options: NodeServicesOptions) {
    this.#options = options
    const { world, node } = options
    this.#store = options.stores.openOwn()
    this.#catalogue = new ServiceCatalogue({
      store: this.#store,
      world,
      isConnected: () => node.host.group.leader !== 0,
      onChange: () => this.#updateCandidacy(),
    })
  }

  get dnsAddress(): string | undefined {
    return this.#dns?.address
  }

  /** A service's instances, from this node's mirror of the registry. */
  instances(service: string): readonly ServiceInstance[] {
    return this.#catalogue.instances(service) ?? []
  }

  get freshness(): Freshness {
    return this.#catalogue.freshness
  }

  get allowsScripts(): boolean {
    return this.#options.checks === 'all'
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    await this.#dns?.close()
    await this.#duty?.close()
    await this.#catalogue.close()
    await this.#store.close()
  }

  /** Joins the election for the health checker only while there is something to check. */
  #updateCandidacy(): void {
    const { checks, world, node } = this.#options
    const isNeeded = checks !== 'off' && this.#catalogue.checkedCount > 0 && !this.#isClosed
    if (isNeeded && this.#duty === undefined) {
      this.#duty = new CheckDuty({
        store: this.#store,
        world,
        candidate: `node-${node.id}`,
        allowScripts: checks === 'all',
      })
    } else if (!isNeeded && this.#duty !== undefined) {
      const duty = this.#duty
      this.#duty = undefined
      duty.close().catch((error: unknown) => {
        world.logger.log(
          'debug',
          'could not hand over health checking to another node; one takes over when the lease expires',
          { error: String(error) },
        )
      })
    }
  }
}

export const plugin: BackgroundPlugin = ({ dns, checks = 'network' }) => ({
  start: (node, world, stores) => NodeServices.start({ world, node, stores, checks, dns }),
})

/** Finds this service among a node's background services. Undefined if the node does not run it. */
export function nodeServicesOf({
  services,
}: {
  readonly services?: readonly BackgroundService[]
}): NodeServices | undefined {
  return services?.find((service) => service instanceof NodeServices)
}
