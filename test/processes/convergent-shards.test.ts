// Stores replicated by quorum and by multi-primary, whose nodes are killed one after the other while a client writes.
import { isAlthingError, open } from 'althing'
import { afterAll, expect, test } from 'vitest'
import { killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { clusterName, NodeCluster } from './support/node-cluster.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

async function startWriting(cluster: NodeCluster, replication: string) {
  const url = `${cluster.url}?shards=${replication}&count=2&replication=${replication}`
  const althing = await eventually('the store is made', () => open(url, { clusterId: clusterName }))
  const acknowledged: string[] = []
  const stop = new AbortController()
  const write = async (writer: number): Promise<void> => {
    for (let i = 0; !stop.signal.aborted; i++) {
      try {
        await althing.store.put(`k/${writer}/${i}`, i)
        acknowledged.push(`k/${writer}/${i}`)
      } catch (error) {
        if (!isAlthingError(error) || !error.retryable) throw error
      }
    }
  }
  const writing = Promise.all([1, 2, 3].map(write))
  return {
    async served(count: number): Promise<void> {
      const wanted = acknowledged.length + count
      await eventually('writes go on', () => acknowledged.length >= wanted)
    },
    async judge(): Promise<void> {
      stop.abort()
      await writing
      // With this bound the answer holds every write that was acknowledged before.
      const read = () => althing.store.list('k/', { consistency: 'eventual', maxStalenessMs: 0 })
      const found = new Set((await eventually('all copies answer', read)).items.map(({ key }) => key))
      expect(acknowledged.filter((key) => !found.has(key))).toEqual([])
      expect((await althing.store.siblings('none')).values).toEqual([])
      await althing.close()
    },
  }
}

test('no acknowledged write is lost when each node is killed in turn', async () => {
  const cluster = await NodeCluster.startInsecure(3)
  const loads = await Promise.all(['quorum', 'multi-primary'].map((style) => startWriting(cluster, style)))
  for (const victim of cluster.members) {
    await Promise.all(loads.map((load) => load.served(30)))
    await victim.kill()
    await Promise.all(loads.map((load) => load.served(30)))
    victim.start()
    await victim.ready()
  }
  await Promise.all(loads.map((load) => load.judge()))
})
