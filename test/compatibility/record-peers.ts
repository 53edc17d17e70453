import type { World } from 'althing/contracts'
import { encodeCounter } from '../../src/core/model/wide-txn.ts'
import type { ClusterStore } from '../../src/engines/cluster/cluster-store.ts'
import { asClient, members, nodePlace } from './file-contents.ts'
import type { Release } from './release.ts'
import { gzippedJson, packDisk, store } from './stored-data.ts'

/** The frames that a leader sent to node `to`, in hex. The first is its handshake. */
export interface PeerTraffic {
  readonly to: number
  readonly frames: string[]
}

/** Stores the logs of a two-node cluster and its leader's traffic, with bulk and wide transactions in both. */
export async function recordPeers(release: Release): Promise<void> {
  const simulation = new release.simulator.Simulation({ seed: 1 })
  const pair = members.slice(0, 2)
  const connections: PeerTraffic[] = []
  const nodes = pair.map(({ id }) =>
    simulation.process(`node${id}`, async (world) => {
      recordConnections(world, connections)
      await release.engines.openClusterNode({ world, id, members: pair, ...nodePlace })
    }),
  )
  await asClient(simulation, async (world) => {
    const { queues, raw } = await release.main.open('althing://node1:7400', { world, timeout: '1m' })
    await queues.open('bulk').add('größe', { id: 'job' })
    const then = [
      { op: 'put', key: 'counter', value: encodeCounter(1, 1, 1) },
      { op: 'put', key: 'wide/0000000000', value: Buffer.from('1') },
    ] as const
    // The ZooKeeper API creates sequential nodes this way.
    for (let i = 0; i < 2; i++)
      await (raw as ClusterStore).wideTxn({ then }, [{ put: 0, from: 0, compare: [], then: [1] }])
    await new Promise<void>((resolve) => world.timers.after(1_000, resolve))
  })
  const replication = connections.findLast(({ frames }) =>
    frames.some((frame) => Buffer.from(frame, 'hex').includes('wide/')),
  )
  store(`peers/${release.name}/traffic.json.gz`, gzippedJson(replication))
  for (const [i, { disk }] of nodes.entries())
    store(`peers/${release.name}/node-${i + 1}.json.gz`, await packDisk(simulation, disk, `reader${i}`))
}

function recordConnections({ network }: World, connections: PeerTraffic[]): void {
  const connect = network.connect.bind(network)
  network.connect = async (address, options) => {
    const connection = await connect(address, options)
    const send = connection.send.bind(connection)
    const frames: string[] = []
    connections.push({ to: members.find((each) => each.address === address)?.id ?? 0, frames })
    connection.send = (frame) => {
      frames.push(Buffer.from(frame).toString('hex'))
      send(frame)
    }
    return connection
  }
}
