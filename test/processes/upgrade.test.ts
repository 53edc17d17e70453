// From the release before this one to this one, node by node, under load: what it wrote is read, what it says is understood.
import { pathToFileURL } from 'node:url'
import { type Althing, open } from 'althing'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Load } from './fire/load.ts'
import { killAllChildren } from './support/child.ts'
import { eventually, within } from './support/eventually.ts'
import { becomesVoter, invite } from './support/joining.ts'
import { type ClusterMember, clusterName, NodeCluster, timeout, world } from './support/node-cluster.ts'
import { operator } from './support/operator.ts'
import { cachedRelease, type PreviousRelease } from './support/previous-release.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

const stopGraceMs = 30_000
const previous = await cachedRelease()
afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

if ('missing' in previous)
  test('a cluster of the previous release is upgraded', ({ skip }) => skip(previous.missing))
else describe('a cluster of the previous release', () => upgrade(previous))

/** As a service manager stops a node. That the previous release ends by itself is not what this test is about. */
async function stopOrKill(member: ClusterMember): Promise<void> {
  await within('it ends', member.stop(), stopGraceMs).catch(() => member.kill())
}

function upgrade({ command: script, entry }: PreviousRelease): void {
  const kept = 200
  let cluster: NodeCluster
  let load: Load
  let holder: Althing

  beforeAll(async () => {
    const old = (await import(pathToFileURL(entry).href)) as { readonly open: typeof open }
    cluster = await NodeCluster.startInsecure(3, { script })
    holder = await old.open(cluster.url, { world, timeout, clusterId: clusterName })
    for (let i = 0; i < kept; i++) await holder.store.put(`kept/${i}`, { i })
    load = await Load.start(cluster, [old.open, old.open, open, open])
  })

  test('becomes one of this release node by node, while clients of both write and a lock is held', async () => {
    const lock = await within('the lock is taken', holder.locks.acquire('held', { ttl: '1m' }))
    for (const member of cluster.members) {
      await load.served(50)
      await stopOrKill(member)
      member.start()
      await member.ready()
      expect(lock.isHeld).toBe(true)
    }
    await load.served(50)
    await within('the load is judged', load.judge())
    expect(lock.isHeld).toBe(true)
    const other = await open(cluster.url, { world, timeout, clusterId: clusterName })
    expect((await other.locks.explain('held')).holder?.token).toBe(lock.token)
    await within('the lock is released', lock.release())
    for (let i = 0; i < kept; i++) expect((await other.store.get(`kept/${i}`))?.value).toEqual({ i })
    await within('a client of this release closes', other.close())
    await within('a client of the previous release closes', holder.close())
  })

  test('has groups and members that come and go from then on', { tags: 'long' }, async () => {
    expect(await operator(cluster, 'group', 'create', 'new')).toMatchObject({ isServing: true })
    const althing = await open(`${cluster.url}/new`, { world, timeout, clusterId: clusterName })
    await althing.store.put('a', 1)
    const joined = await invite(cluster, 'add')
    await becomesVoter(cluster, joined)
    const old = await cluster.follower()
    expect(await operator(cluster, 'member', 'remove', String(old.id))).toMatchObject({ isRemoved: true })
    cluster.takeOut(old)
    await eventually('the group serves', async () => (await althing.store.get('a'))?.value === 1)
    await althing.close()
  })
}
