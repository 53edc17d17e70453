import { expect, test } from 'vitest'
import { eventually, GrowingCluster } from '../../../cluster/node/growing-cluster.test-support.ts'
import { MemberClients } from '../../../server/http/cluster/member-clients.ts'
import { sampleCalls, samplesOfAll } from './cluster-samples.ts'

test('the metrics of all nodes, and which of them answer', async () => {
  const cluster = new GrowingCluster(7, 3)
  await cluster.client(async (world) => {
    await eventually(world, 'all run', () => cluster.running.length === 3)
    const [own, ...others] = cluster.running
    if (own === undefined) throw new Error('no nodes')
    const here = (id: number) => async (names: readonly string[]) =>
      names.map((name) => ({ name, value: id, labels: { node: String(id) } }))
    for (const other of others) other.operators.register(sampleCalls(here(other.id)))
    const silent = { id: 9, address: 'nowhere:1' }
    const members = new MemberClients({
      world,
      clusterId: own.status().clusterId,
      members: () => [...own.members, silent],
      timeoutMs: 500,
      credentials: () => ({ nodeKey: own.access.nodeKey }),
    })
    const samples = await samplesOfAll({ ownId: own.id, members, here: here(own.id) }, ['heat'])
    const values = (name: string) =>
      samples.filter((each) => each.name === name).map(({ labels, value }) => [Number(labels['node']), value])
    expect(values('up').toSorted()).toEqual([
      [1, 1],
      [2, 1],
      [3, 1],
      [9, 0],
    ])
    expect(values('heat').toSorted()).toEqual([1, 2, 3].map((id) => [id, id]))
    members.close()
    const late = members.call(own.members[0] ?? silent, (client) => client.status())
    await expect(late).rejects.toMatchObject({ code: 'closed' })
  })
})
