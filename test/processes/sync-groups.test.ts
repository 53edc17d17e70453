// Groups on primary-backup and on a chain, whose copies are killed one after the other while clients write and read.
import { open } from 'althing'
import { NodeClient } from 'althing/engines'
import { afterAll, expect, test } from 'vitest'
import { Load } from './fire/load.ts'
import { killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { clusterName, NodeCluster, world } from './support/node-cluster.ts'
import { operator } from './support/operator.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

/** As the leader of the cluster has it. */
async function inSyncOf(cluster: NodeCluster, name: string): Promise<readonly number[]> {
  const { address } = await cluster.leader()
  const client = await NodeClient.open(world, address, { clusterId: clusterName, timeoutMs: 30_000 })
  try {
    const groups = (await client.operate('group.list')) as readonly { name: string; inSync: number[] }[]
    return groups.find((group) => group.name === name)?.inSync ?? []
  } finally {
    client.close()
  }
}

test('nothing acknowledged is lost when primary, head, middle and tail are killed', async () => {
  const cluster = await NodeCluster.startInsecure(3)
  const loads: Load[] = []
  for (const protocol of ['primary-backup', 'chain']) {
    await operator(cluster, 'group', 'create', protocol, '--protocol', protocol, '--min-in-sync', '2')
    loads.push(await Load.start(cluster, [open, open, open], protocol))
  }
  const places = [
    ['primary-backup', 0],
    ['chain', 0],
    ['chain', 1],
    ['chain', 2],
  ] as const
  for (const [name, place] of places) {
    let inSync: readonly number[] = []
    await eventually(
      'all copies are in sync',
      async () => (inSync = await inSyncOf(cluster, name)).length === 3,
    )
    const victim = cluster.member(inSync[place] as number)
    await victim.kill()
    await Promise.all(loads.map((load) => load.served(50)))
    expect(await inSyncOf(cluster, name)).not.toContain(victim.id)
    victim.start()
    await victim.ready()
  }
  for (const load of loads) await load.judge()
})
