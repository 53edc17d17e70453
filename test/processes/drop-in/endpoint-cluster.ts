import { onTestFinished } from 'vitest'
import { reservePorts } from '../../engines/servers/reserve-ports.ts'
import { killAllChildren } from '../support/child.ts'
import { NodeCluster } from '../support/node-cluster.ts'

export interface EndpointCluster {
  readonly cluster: NodeCluster
  /** `host:port` of each node's endpoint. */
  readonly doors: readonly string[]
  /** SIGKILL. Resolves when another node leads. */
  readonly killLeader: () => Promise<void>
}

/** Three node processes, for one test. */
export async function startEndpointCluster(endpoint?: 'etcd' | 'zookeeper'): Promise<EndpointCluster> {
  onTestFinished(killAllChildren)
  const ports = await reservePorts(9)
  const endpoints = ports.slice(6).map((port) => `127.0.0.1:${port}`)
  const cluster = await NodeCluster.create(3, { ports })
  for (const [index, member] of cluster.members.entries()) {
    member.args = endpoint === undefined ? [] : [`--${endpoint}`, endpoints[index] as string]
    member.servesHttp = false
    member.start()
  }
  await cluster.ready()
  const killLeader = async (): Promise<void> => {
    await (await cluster.leader()).kill()
    await cluster.leader()
  }
  return { cluster, doors: endpoints, killLeader }
}

/** For a program under test: it finds no proxy, credentials or settings of this machine. */
export function bareEnvironment(home: string): Record<string, string> {
  return { PATH: process.env['PATH'] ?? '', HOME: home, LC_ALL: 'C.UTF-8' }
}
