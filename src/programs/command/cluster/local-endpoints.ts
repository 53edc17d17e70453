import { invalidArgument } from '../../../core/contracts/errors.ts'
import { type EndpointName, endpointNames } from '../../../cluster/node/node-status.ts'
import type { EndpointPorts } from '../../../interop/endpoints/endpoint-ports.ts'
import { wholeNumber } from '../../../cli/arguments.ts'
import type { Typed } from '../../../cli/command-form.ts'
import type { EndpointAddresses } from '../../../server/cluster-note.ts'

/** The options by which `dev` and `up` also serve the etcd and ZooKeeper APIs. */
export const localEndpointsForm = {
  '--etcd [port]': 'also serve the etcd v3 API, starting at this port (default: 2379, or a free one)',
  '--zookeeper [port]': 'also serve the ZooKeeper API, starting at this port (default: 2181, or a free one)',
} as const

export function endpointPortsFrom(given: Typed<typeof localEndpointsForm>): EndpointPorts {
  const ports: Partial<Record<EndpointName, number | 'any'>> = {}
  for (const name of endpointNames) {
    const text = given[name]
    if (text === undefined) continue
    const port = text === 'auto' ? 'any' : wholeNumber(`--${name}`, text)
    if (port !== 'any' && port > 65_535) throw invalidArgument(`--${name}`, text, 'a port from 1 to 65535')
    ports[name] = port
  }
  return ports
}

/** Returns a sample command of the usual client, for each API that is served. */
export function endpointLines(nodes: readonly EndpointAddresses[]): string[] {
  const [etcd, zookeeper] = endpointNames.map((name) =>
    nodes.flatMap((endpoints) => endpoints[name] ?? []).join(','),
  )
  return [
    ...(etcd === '' ? [] : [`etcd      etcdctl --endpoints ${etcd} get hello`]),
    ...(zookeeper === '' ? [] : [`ZooKeeper zkCli.sh -server ${zookeeper} ls /`]),
  ]
}
