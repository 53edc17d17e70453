import { keysPerClient, measureNativeRound, measureRound, valueBytes } from '../../areas/rates.ts'
import { inTurn, type Side, startSides, stopSides } from '../../areas/sides.ts'
import type { Cluster, Operation } from '../../cluster.ts'
import { ourCluster } from '../../our-cluster.ts'
import { etcd } from '../../peers/etcd-cluster.ts'
import { h2loadUnavailable } from '../../peers/h2load.ts'
import { spreadOf } from '../../statistics.ts'
import {
  atLeast,
  type Comparison,
  count,
  type Headline,
  type Rounds,
  type Row,
  withRounds,
} from '../headline.ts'

interface Load {
  readonly what: string
  readonly operation: Operation
  readonly clients: number
}

const featured: Load = { what: 'puts', operation: 'put', clients: 64 }
const loads: readonly Load[] = [
  { ...featured, clients: 1 },
  featured,
  { ...featured, clients: 256 },
  { what: 'linearizable gets', operation: 'get', clients: 64 },
  { what: 'transactions', operation: 'txn', clients: 64 },
  { what: 'lease grants', operation: 'lease', clients: 64 },
]
const connectionCounts = [1, 4, 16]

export const storeHeadline: Headline = {
  title: { en: 'Store', zh: '存储' },
  featured: { en: 'puts per second, three nodes, 64 clients', zh: '每秒写入，三个节点，64 个客户端' },
  minutes: 3,
  ...withRounds({ rounds: 3, seconds: 2 }, measureStore),
}

async function measureStore({ rounds, seconds }: Rounds): Promise<Comparison> {
  const missing = ourCluster.unavailable() ?? etcd.unavailable() ?? h2loadUnavailable()
  if (missing !== undefined) throw new Error(missing)
  const sides = await startSides<Cluster>(ourCluster, etcd, undefined)
  try {
    // The search for the best number of connections is the warm-up of etcd.
    await ourRate(sides.clusters.get('ours') as Cluster, featured, connectionCounts.length * seconds)
    const connections = await bestConnections(sides.clusters.get('peer') as Cluster, seconds)
    const rows: Row[] = []
    for (const load of loads)
      rows.push(await measureRow(sides.clusters, load, { rounds, seconds, connections }))
    const [name = ''] = sides.descriptions.peer.split(',')
    const { ours, rivals } = rows[loads.indexOf(featured)] as Row
    return {
      summary: `closed-loop clients on a three-node cluster, with values of ${valueBytes} bytes`,
      rivals: [name],
      featured: {
        ours,
        theirs: rivals.join(),
        rival: { en: `${name}, native gRPC client`, zh: `${name}，原生 gRPC 客户端` },
      },
      rows,
      method: [
        `Both clusters use their defaults, and fsync every write on a quorum before they acknowledge it. Clients talk to the leader. A transaction compares, puts and reads. Results are medians of ${rounds} alternating rounds of ${seconds} s.`,
        `etcd is driven by h2load, a native load generator that repeats one gRPC request on one key. Of ${connectionCounts.join(' / ')} connections, it uses the number that was fastest in the warm-up: ${connections}. Althing is driven by its own Node.js client, with ${count(keysPerClient)} keys per client.`,
      ],
    }
  } finally {
    await stopSides(sides)
  }
}

async function bestConnections(cluster: Cluster, seconds: number): Promise<number> {
  let best = { connections: 1, rate: 0 }
  for (const connections of connectionCounts) {
    const rate = await measureNativeRound('put', cluster, { clients: featured.clients, connections, seconds })
    if (rate > best.rate) best = { connections, rate }
  }
  return best.connections
}

async function ourRate(cluster: Cluster, { operation, clients }: Load, seconds: number): Promise<number> {
  const { operationsPerSecond, failures, failure } = await measureRound(operation, cluster, clients, seconds)
  if (failures > 0) throw new Error(`${failures} calls of ${operation} failed, such as: ${failure}`)
  return operationsPerSecond
}

async function measureRow(
  clusters: ReadonlyMap<Side, Cluster>,
  load: Load,
  { rounds, seconds, connections }: Rounds & { readonly connections: number },
): Promise<Row> {
  const { operation, clients } = load
  const what = `${load.what} per second, ${clients} ${clients === 1 ? 'client' : 'clients'}`
  process.stderr.write(`${what} ...\n`)
  const native = { clients, seconds, connections: Math.min(connections, clients) }
  const rates: Record<Side, number[]> = { ours: [], peer: [] }
  for (let round = 0; round < rounds; round++)
    for (const [side, cluster] of inTurn(clusters, round))
      rates[side].push(
        await (side === 'ours'
          ? ourRate(cluster, load, seconds)
          : measureNativeRound(operation, cluster, native)),
      )
  const [ours, theirs] = [spreadOf(rates.ours).median, spreadOf(rates.peer).median]
  return { what, rivals: [count(theirs)], ours: count(ours), goal: atLeast(ours, theirs, () => 'etcd') }
}
