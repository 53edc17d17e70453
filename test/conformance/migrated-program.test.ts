// The random program moves to each real server half way, or away from it. It must compute what it does in the simulator.
import { open } from 'althing'
import { createNodeWorld } from 'althing/world'
import { afterAll, beforeAll, test } from 'vitest'
import { prefixRange } from '../../src/core/base/bytes.ts'
import { setUps, withServers } from '../compatibility/outside-servers.ts'
import { pause } from '../processes/support/eventually.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { migrate } from '../random-program/migrate.ts'
import { type Results, runProgram } from '../random-program/random-program.ts'
import { simulateProgram } from '../random-program/simulated-site.ts'

const seed = 1
let undisturbed: Results
/** Cached values and rate limit counts do not migrate from or to Redis. */
let startedCold: Results
let started = 0

beforeAll(async () => {
  undisturbed = await simulateProgram(seed)
  startedCold = await simulateProgram(seed, async (firstHalf, old, { world }) => {
    await firstHalf()
    await using althing = await open(old.url, { world })
    for (const prefix of ['/althing/caches/entries/', '/althing/caches/tags/', '/althing/resilience/limits/'])
      await althing.raw.txn({ then: [{ op: 'delete', ...prefixRange(prefix) }] })
    return old
  })
})
afterAll(removeScratchFolders)

// Each waits some minutes for data to expire, so they overlap. They start apart, to share the processor.
for (const [engine, setUp] of Object.entries(setUps))
  for (const direction of ['to', 'from'])
    test.concurrent(`a program has the same results when it migrates ${direction} ${engine}`, async ({
      skip,
      expect,
    }) => {
      for (const { missing } of Object.values(setUp)) if (missing !== undefined) skip(missing)
      await pause(20_000 * started++)
      await withServers(setUp, async ({ store, log = store }, options) => {
        const world = createNodeWorld({
          dataFolder: scratchFolder('program'),
          logger: { log() {} },
        })
        // Messages and the bytes of files stay where they are.
        const rest = { shardedUrl: 'file:second', options: { ...options, log: log.url, blobs: 'file:blobs' } }
        const [from, to] = direction === 'to' ? ['file:store', store.url] : [store.url, 'file:store']
        const results = await runProgram(world, seed, { ...rest, url: from }, async (firstHalf) => {
          await firstHalf()
          await migrate(world, from, to, { withoutTopics: true, withoutBlobs: true })
          return { ...rest, url: to }
        })
        expect(results).toEqual(engine === 'redis' ? startedCold : undisturbed)
      })
    })
