import { eventually } from '../processes/support/eventually.ts'
import { scratchFolder } from '../processes/support/scratch-folder.ts'
import type { Release } from './release.ts'
import { packFolder, store } from './stored-data.ts'
import { runTotals } from './topic-contents.ts'

/** Stores a folder with sealed segments, an aborted transaction and a savepoint. */
export async function recordTopics(release: Release): Promise<void> {
  const folder = scratchFolder('topics')
  const world = release.world.createNodeWorld({ dataFolder: folder })
  // Small, so that there are sealed segments and snapshots, and entries behind those.
  const raw = await release.engines.openLocalStore({
    world,
    directory: 'store',
    snapshotEntries: 7,
    log: { segmentBytes: 200 },
  })
  const althing = new release.main.Althing(raw, world)
  const orders = althing.topics.open<number>('orders', { compression: 'gzip', retention: { size: '1GiB' } })
  for (let n = 0; n < 20; n++)
    await orders.publish(n, { key: n % 2 === 0 ? 'even' : 'größe', headers: { n: `${n}` } })
  await orders.trim({ offsets: { 0: 2 } })
  await orders.resetOffsets('billing', { to: { offsets: { 0: 17 } } })
  const log = await raw.openLog()
  const of = { topic: 'orders', partition: 0 }
  await log.append(of, {
    records: [{ value: Buffer.from('-1') }],
    producer: { id: 'p', epoch: 1, sequence: 1 },
    transaction: 1,
  })
  await log.endTransaction?.(of, { producer: 'p', transaction: 1, outcome: 'abort' })
  const job = await runTotals(althing)
  await eventually('the totals', async () => {
    const state = await althing.streams.state<Set<number>>('totals', 'seen', 'größe')
    return state?.size === 9
  })
  await althing.streams.savepoint('totals', 'kept')
  await job.close()
  await althing.close()
  store(`topics/${release.name}.json.gz`, packFolder(folder))
}
