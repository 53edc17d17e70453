import { expect, test } from 'vitest'
import { sleep } from '../../../../../src/cluster/node/growing-cluster.test-support.ts'
import { Althing } from '../../../../../src/blocks/althing.ts'
import { withShards } from '../../../../../src/blocks/shards/sharded-cluster.test-support.ts'
import { ProfileEdits } from './profile-edits.ts'

test('an author sees their edit on a worker whose nearest copy is behind', async () => {
  await withShards({ count: 1 }, async ({ cluster, world, admin, open }) => {
    const worker = () => new ProfileEdits(async () => new Althing(await open(), world))
    const [writer, reader] = [worker(), worker()]
    await writer.set('ada', { name: 'Ada', bio: 'old' })
    await sleep(world, 1_000)
    expect(await reader.get('ada', undefined)).toMatchObject({ bio: 'old' })
    const { copies } = (await admin.describe('s')).shards[0] ?? expect.unreachable()
    const behind = copies.find(({ report }) => report?.role === 'follower')
    const others = copies.filter((copy) => copy !== behind).map(({ node }) => `node${node}`)
    const { network } = cluster.simulation
    network.partition([`node${behind?.node}`], others)
    const token = await writer.set('ada', { name: 'Ada', bio: 'new' })

    // The workers now reach only the copy that has missed the edit.
    network.partition(['client3'], others)
    network.breakConnections('client3')
    await sleep(world, 1_500)
    expect(await reader.get('ada', undefined)).toMatchObject({ bio: 'old' })
    const own = reader.get('ada', token)
    await sleep(world, 1_000)
    network.heal()
    expect(await own).toMatchObject({ bio: 'new' })
  })
})
