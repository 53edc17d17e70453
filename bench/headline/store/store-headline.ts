import { keysPerClient, measureNativeRound, measureRound, valueBytes } from '../../areas/rates.ts'
import { startSides, stopSides } from '../../areas/sides.ts'
import type { Cluster } from '../../cluster.ts'
import { ourCluster } from '../../our-cluster.ts'
import { etcd } from '../../peers/etcd-cluster.ts'
import { h2loadUnavailable } from '../../peers/h2load.ts'
import { type Comparison, count, type Featured, type Headline, type Rounds, withRounds } from '../headline.ts'
import { compareThroughput, defaultRounds, manyCallers, roundsText, type Throughput } from '../throughput.ts'

const featured: Featured = {
  what: { en: 'puts on three nodes', zh: '三个节点上的写入' },
  rival: { en: 'etcd', zh: 'etcd' },
  mustMatchRival: true,
}
const connectionCounts = [1, 4, 16]

export const storeHeadline: Headline = {
  title: { en: 'Store', zh: '存储' },
  featured: [featured],
  minutes: 1.6,
  ...withRounds(defaultRounds, measureStore),
}

async function measureStore(options: Rounds): Promise<Comparison> {
  const missing = ourCluster.unavailable() ?? etcd.unavailable() ?? h2loadUnavailable()
  if (missing !== undefined) throw new Error(missing)
  const sides = await startSides<Cluster>(ourCluster, etcd, undefined)
  try {
    const peer = sides.clusters.get('peer') as Cluster
    const connections = await bestConnections(peer, Math.min(2, options.seconds))
    const ours = putsOf(sides.clusters.get('ours') as Cluster)
    const theirs: Throughput = (clients, seconds) =>
      measureNativeRound('put', peer, { clients, seconds, connections: Math.min(connections, clients) })
    return {
      summary: `puts per second, with values of ${valueBytes} bytes`,
      rivals: sides.descriptions.peer.split(',', 1),
      rows: await compareThroughput(featured, { ours, theirs }, options),
      method: [
        `Both clusters use their defaults, and fsync every write on a quorum before they acknowledge it. Clients talk to the leader. ${roundsText(options)}`,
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
    const rate = await measureNativeRound('put', cluster, { clients: manyCallers, connections, seconds })
    if (rate > best.rate) best = { connections, rate }
  }
  return best.connections
}

function putsOf(cluster: Cluster): Throughput {
  return async (clients, seconds) => {
    const { operationsPerSecond, failures, failure } = await measureRound('put', cluster, clients, seconds)
    if (failures > 0) throw new Error(`${failures} puts failed, such as: ${failure}`)
    return operationsPerSecond
  }
}
