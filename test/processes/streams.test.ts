import { readdirSync } from 'node:fs'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { allBranches, checkStreamResults, closingMs } from '../../src/blocks/streams/sim/stream-results.ts'
import {
  clickTopics,
  publishClicks,
  publishClosing,
  readHistory,
} from '../../src/blocks/streams/sim/click-job.ts'
import { effort } from '../levels/level.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually, Hopeless, pause } from './support/eventually.ts'
import { NodeCluster, world } from './support/node-cluster.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

test('a stream job gives the results of a batch computation, while its processes are killed and join', async () => {
  const cluster = await NodeCluster.start(effort(1, 3), { blocks: ['streams', 'topics'] })
  onTestFinished(() => cluster.stop())
  await using althing = await cluster.open()
  const topics = clickTopics(althing.topics)
  const folder = scratchFolder('checkpoints')
  const start = (): Child =>
    Child.script(fixture('stream-worker'), [cluster.url, folder], { env: cluster.env })
  const workers = [start(), start()]
  const instances = async () => {
    const ended = workers.find(({ isRunning }) => !isRunning)
    if (ended !== undefined) throw new Hopeless(`a worker has ended by itself:\n${ended.errors}`)
    return (await althing.streams.describe('clicks')).stages.flatMap((stage) => stage.instances)
  }

  let batches = 0
  /** Publishes until the living workers share all instances, and have committed more events. */
  const feed = async (): Promise<void> => {
    await Promise.all(workers.map((worker) => worker.event({ hasJoined: true })))
    let before: number | undefined
    await eventually('all workers are at work', async () => {
      for (const last = batches + 5; batches < last;)
        await publishClicks(topics, world.random, `e${++batches}`, 50 * batches)
      const all = await instances()
      const has = ({ pid }: Child) => all.some(({ owner }) => owner?.includes(String(pid)))
      const isOfLiving = (owner = '') => workers.some(({ pid }) => owner.includes(String(pid)))
      if (!workers.every(has) || !all.every(({ owner }) => isOfLiving(owner))) return false
      const taken = all.reduce((sum, { eventsIn }) => sum + eventsIn, 0)
      return taken > (before ??= taken)
    })
  }
  const killOne = async (): Promise<void> => {
    await pause(world.random.integer(0, 250))
    await workers.splice(world.random.integer(0, workers.length - 1), 1)[0]?.kill()
  }

  await feed()
  await killOne()
  workers.push(start(), start())
  await feed()
  await Promise.all([killOne(), killOne()])
  await feed()
  await publishClosing(topics)
  await eventually('every watermark has passed all windows', async () =>
    (await instances()).every(({ watermarkMs = 0 }) => watermarkMs >= closingMs),
  )
  // A savepoint waits until all that is due has fired.
  await althing.streams.savepoint('clicks', 'end', { stop: true })

  const history = await readHistory(topics)
  const violation = checkStreamResults(history, allBranches)
  expect(violation?.message, violation?.explanation).toBeUndefined()
  expect(history.results.length).toBeGreaterThan(batches)
  expect(readdirSync(folder, { recursive: true }).join()).toContain('.run')
})
