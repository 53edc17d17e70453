// The messages that the turns of a long conversation share go through what an operator does to a store.
import { expect, test } from 'vitest'
import { Althing } from '../../blocks/althing.ts'
import { clientWith, k1, k2, keysShowing, resealWith } from '../../blocks/encryption.test-support.ts'
import { openClusterNode } from '../../blocks/open-node.ts'
import { openClusterStore } from '../../blocks/open-stores.ts'
import { NodeClient } from '../../cluster/client/node-client.ts'
import { GrowingCluster } from '../../cluster/node/growing-cluster.test-support.ts'
import { openNodeStorage } from '../../cluster/storage/node-storage.ts'
import { keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { readBackup } from '../../programs/backup/backup-reader.ts'
import { planRestore, restoreNode } from '../../programs/backup/restore-backup.ts'
import { takeBackup } from '../../programs/backup/take-backup.ts'
import { verifyBackup } from '../../programs/backup/verify-backup.ts'
import { historyOf, longChatOf } from './long-chat.test-support.ts'
import { outline } from './turn-scene.test-support.ts'

const shared = '/althing/bus/live/shared/'
const untilSlow = [...historyOf(30).flatMap(outline), 'one', 'Re one', 'two', 'Re two', 'slow', 'Re slow']

/** Resolves while the third turn runs. It and the second share their messages. */
async function begin(althing: Althing) {
  const page = longChatOf(althing, { keepFor: '5m' }).pageOf(historyOf(30))
  for (const text of ['one', 'two']) await page.sendMessage({ text })
  void page.sendMessage({ text: 'slow' })
  await sleep(althing.world, 5_000)
  expect(await keysUnder(althing.raw, `${shared}uses/`)).toHaveLength(2)
}

/** The open turn finishes, and the next one adds to the same pages. */
async function finishAndContinue(althing: Althing) {
  const { chat, saved, answered, pageOf } = longChatOf(althing, { keepFor: '5m' })
  while (saved.length === 0) await sleep(althing.world, 1_000)
  expect(saved.map((messages) => messages.flatMap(outline))).toEqual([untilSlow])
  const page = pageOf(saved[0] ?? [])
  await page.sendMessage({ text: 'four' })
  expect(answered.at(-1)).toEqual(page.messages.slice(0, -1))
  const pages = await keysUnder(althing.raw, '/althing/bus/live/pages/')
  const byStream = Map.groupBy(pages, (key) => key.split('/').at(-2))
  expect(Math.max(...byStream.values().map(({ length }) => length))).toBe(3)
  return chat
}

async function restoredCopy(cluster: GrowingCluster, world: World): Promise<Store> {
  const node = await NodeClient.open(world, 'node1:7400')
  const parts = await Array.fromAsync(takeBackup({ groups: [{ group: 1, node }], takenAtMs: 0 }))
  const file = () => ReadableStream.from(parts.flat())
  const members = [{ id: 2, address: 'new:7400' }]
  const plan = planRestore(await verifyBackup(file(), 'file'), { members })
  cluster.simulation.process('new', async (own) => {
    const storage = await openNodeStorage(own, 'node-2', { identity: { clusterId: 'new', nodeId: 2 } })
    await restoreNode(storage, 2, plan, () => readBackup(file(), 'file'))
    await storage.close()
    await openClusterNode({ world: own, id: 2, members, clusterId: 'new' })
  })
  return openClusterStore(world, { endpoints: ['new:7400'], timeoutMs: 30_000 })
}

test('a restored backup finishes an open turn, continues its conversation, and sweeps the messages', async () => {
  const cluster = new GrowingCluster(1, 1)
  await cluster.client(async (world) => {
    const quiet = { ...world, logger: { log() {} } }
    await begin(new Althing(cluster.store(world), quiet))
    const store = await restoredCopy(cluster, world)
    await finishAndContinue(new Althing(store, quiet))
    await sleep(world, 900_000)
    expect([await keysUnder(store, shared), await keysShowing(store, 'opening')]).toEqual([[], []])
  }, 3_600_000)
})

test.each([
  ['k1', k1],
  ['plain', undefined],
])('a rotation from %s reseals the messages of an open turn, which goes on', (old, before) =>
  simulate(async (app, bed) => {
    const begun = Promise.withResolvers<void>()
    const first = bed.spawn('first', async (own) => begun.resolve(begin(await clientWith(own, before))))
    await begun.promise
    first.crash()
    const althing = await clientWith(app, [k2, before ?? []].flat().join())
    // Of the bus's values, only the stream that the open turn is writing keeps its key.
    expect(await resealWith(althing)).toMatchObject({ [`bus ${old}`]: 1, 'bus k2': 7 })
    const chat = await finishAndContinue(althing)
    await sleep(app.world, 5_000)
    expect(Object.keys(await resealWith(althing)).sort()).toEqual(['bus k2', 'workflows k2'])
    expect(await keysShowing(app.store, 'opening')).toEqual([])
    await chat.erase('ada')
    expect(await keysUnder(app.store, `${shared}uses/`)).toEqual([])
  }),
)
