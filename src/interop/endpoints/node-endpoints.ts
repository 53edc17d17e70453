import { type EndpointStatus, endpointNames } from '../../cluster/node/node-status.ts'
import { EndpointHost, type EndpointHostOptions, type EndpointServer } from './endpoint-host.ts'
import type { EndpointAddresses } from '../../server/cluster-note.ts'

export type EndpointName = keyof EndpointAddresses

/** Each protocol's code is loaded only if its endpoint is configured. */
const starters: Record<EndpointName, (host: EndpointHost, listen: string) => Promise<EndpointServer>> = {
  etcd: async (host, listen) => (await import('../etcd/etcd-endpoint.ts')).startEtcdEndpoint(host, listen),
  zookeeper: async (host, listen) =>
    (await import('../zookeeper/zookeeper-endpoint.ts')).startZooKeeperEndpoint(host, listen),
}

/** Starts and closes the etcd and ZooKeeper endpoints of one node. */
export class NodeEndpoints {
  readonly #endpointHosts: EndpointHost[] = []
  readonly #endpoints = new Map<EndpointName, EndpointServer>()

  /** Rejects with `unavailable` when an address is taken. */
  static async start(options: EndpointHostOptions, addresses: EndpointAddresses): Promise<NodeEndpoints> {
    const endpoints = new NodeEndpoints()
    try {
      for (const name of endpointNames) {
        const listen = addresses[name]
        if (listen === undefined) continue
        const endpointHost = new EndpointHost(name, options)
        endpoints.#endpointHosts.push(endpointHost)
        endpoints.#endpoints.set(name, await starters[name](endpointHost, listen))
      }
      return endpoints
    } catch (error) {
      await endpoints.close()
      throw error
    }
  }

  /** The addresses that the endpoints are bound to. */
  get addresses(): EndpointAddresses {
    return Object.fromEntries([...this.#endpoints].map(([name, endpoint]) => [name, endpoint.address]))
  }

  get status(): readonly EndpointStatus[] {
    return this.#endpointHosts.flatMap(({ status }) => status ?? [])
  }

  async close(): Promise<void> {
    await Promise.all([...this.#endpoints.values()].map((endpoint) => endpoint.close()))
    await Promise.all(this.#endpointHosts.map((endpointHost) => endpointHost.close()))
  }
}
