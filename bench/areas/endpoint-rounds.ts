import { setTimeout as sleep } from 'node:timers/promises'
import type { EndpointCluster, Operation } from '../cluster.ts'
import type { ZnodesRequest } from '../load/load.ts'
import { runLoad } from '../load/run-load.ts'
import type { Endpoint, EndpointOperation } from '../options.ts'
import { nativeRequest } from '../peers/etcd-native.ts'
import { runH2load } from '../peers/h2load.ts'
import { processorSeconds } from '../processor-time.ts'
import { valueBytes } from './rates.ts'

export interface EndpointLoad {
  readonly operation: EndpointOperation
  readonly clients: number
  readonly seconds: number
}

export interface EndpointRound {
  readonly operationsPerSecond: number
  /** Processor time of all members for one operation. */
  readonly memberUs: number
}

export const warmupMs = 500
export const nodesPerClient = 20

/** One measurement, after a short warm-up. Rejects when an operation fails. */
export const endpointRounds: Readonly<
  Record<Endpoint, (cluster: EndpointCluster, load: EndpointLoad) => Promise<EndpointRound>>
> = {
  etcd: etcdRound,
  zookeeper: zooKeeperRound,
}

/** Clients take the members in this order, so a single one talks to the leader. */
async function leaderFirst(cluster: EndpointCluster): Promise<readonly string[]> {
  const leader = await cluster.leader()
  return [...cluster.endpointAddresses.slice(leader), ...cluster.endpointAddresses.slice(0, leader)]
}

/** One h2load for each member, with one connection, as etcd's clients have. Each repeats one request on a key of its own. */
async function etcdRound(
  cluster: EndpointCluster,
  { operation, clients, seconds }: EndpointLoad,
): Promise<EndpointRound> {
  const addresses = (await leaderFirst(cluster)).slice(0, clients)
  const loads = await Promise.all(
    addresses.map(async (address, member) => ({
      ...(await nativeRequest(address, operation as Operation, `bench/${operation}/${member}`)),
      clients: Math.ceil((clients - member) / addresses.length),
    })),
  )
  const manner = { connections: 1, seconds, warmupSeconds: warmupMs / 1_000 }
  const [before, reports] = await Promise.all([
    sleep(warmupMs).then(() => processorSeconds(cluster.pids)),
    Promise.all(loads.map((load) => runH2load({ ...load, ...manner }))),
  ])
  const used = processorSeconds(cluster.pids) - before
  const operationsPerSecond = reports.reduce((sum, report) => sum + report.requestsPerSecond, 0)
  return { operationsPerSecond, memberUs: (used / (operationsPerSecond * seconds)) * 1e6 }
}

async function zooKeeperRound(
  cluster: EndpointCluster,
  { operation, clients, seconds }: EndpointLoad,
): Promise<EndpointRound> {
  const addresses = await leaderFirst(cluster)
  const before = processorSeconds(cluster.pids)
  const { operationsPerSecond, completed, failures, failure } = await runLoad({
    kind: 'znodes',
    operation: operation as ZnodesRequest['operation'],
    ...{ addresses, clients, valueBytes, warmupMs },
    measuredMs: seconds * 1_000,
    keysPerClient: nodesPerClient,
  })
  if (failures > 0) throw new Error(`${cluster.description}: ${failures} of ${operation} failed: ${failure}`)
  return { operationsPerSecond, memberUs: ((processorSeconds(cluster.pids) - before) / completed) * 1e6 }
}
