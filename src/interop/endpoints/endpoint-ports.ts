// Chooses the addresses of the etcd and ZooKeeper endpoints for a cluster on this machine.
import { invalidArgument } from '../../core/contracts/errors.ts'
import { type EndpointName, endpointNames } from '../../cluster/node/node-status.ts'
import type { EndpointAddresses, NodePlace } from '../../server/cluster-note.ts'
import { freePorts } from '../../server/free-ports.ts'

/** The endpoints to open on this machine, each with the port of the first node. Other nodes take the next ports. */
export type EndpointPorts = Readonly<Partial<Record<EndpointName, number | 'any'>>>

const usualPorts = { etcd: 2379, zookeeper: 2181 } as const

// Returns each node's addresses. `former` has those that each node had, which it keeps with `'any'`.
export async function localEndpoints(
  wanted: EndpointPorts,
  former: readonly (EndpointAddresses & Pick<NodePlace, 'address' | 'http'>)[],
): Promise<EndpointAddresses[]> {
  const nodes = former.map((): Partial<Record<EndpointName, string>> => ({}))
  for (const name of endpointNames) {
    const first = wanted[name]
    if (first === undefined) continue
    const maxPort = 65_536 - nodes.length
    if (first !== 'any' && first > maxPort)
      throw invalidArgument(`--${name}`, first, `a port up to ${maxPort}`)
    const free =
      first === 'any' ? await freePortsBeside([...former, ...nodes], nodes.length, usualPorts[name]) : []
    nodes.forEach((endpoints, i) => {
      endpoints[name] =
        first === 'any' ? (former[i]?.[name] ?? `127.0.0.1:${free[i]}`) : `127.0.0.1:${first + i}`
    })
  }
  return nodes
}

/** Finds free ports other than those given to these nodes, which look free until the nodes listen. */
async function freePortsBeside(
  nodes: readonly object[],
  count: number,
  preferred: number,
): Promise<number[]> {
  const given = nodes.flatMap((node): unknown[] => Object.values(node))
  const ports = await freePorts(count + given.length, preferred)
  return ports.filter((port) => !given.includes(`127.0.0.1:${port}`))
}
