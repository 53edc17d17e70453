import { type EndpointStatus, endpointNames } from '../../cluster/node/node-status.ts'
import { EndpointHost, type EndpointHostOptions, type EndpointServer } from './endpoint-host.ts'
import type { EndpointAddresses } from '../../server/cluster-note.ts'

export type EndpointName = keyof EndpointAddresses

/** Each is loaded only where it is asked for. */
const starters: Record<
  EndpointName,
  (endpointHost: EndpointHost, listen: string) => Promise<EndpointServer>
> = {
  etcd: async (endpointHost, listen) =>
    (await import('../etcd/etcd-endpoint.ts')).startEtcdEndpoint(endpointHost, listen),
  zookeeper: async (endpointHost, listen) =>
    (await import('../zookeeper/zookeeper-endpoint.ts')).startZooKeeperEndpoint(endpointHost, listen),
}

/** The front doors of one node. */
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

  /** As bound. */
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
