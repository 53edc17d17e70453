import { describe, test } from 'vitest'
import { withBlocks } from '../../src/blocks/files/server/block-cluster.test-support.ts'
import { sleep } from '../../src/cluster/node/growing-cluster.test-support.ts'
import { blobConformance } from '../../src/testing/conformance/blob-conformance.ts'

const cases = blobConformance({
  capabilities: { durability: 'replicated', conditionalWrites: true, verifiesReads: true, partBytesMin: 0 },
  abilities: ['any-key', 'fences', 'locate', 'restart'],
})

/** Blocks have 128 KiB here, so blobs span several. A restart is a loss of power on all nodes. */
describe('a simulated cluster of three nodes keeps the blobs contract', () => {
  for (const [i, each] of cases.entries()) {
    test(`${each.area}: ${each.name}`, async ({ skip }) => {
      if (each.absence !== undefined) skip(`declared absence: ${each.absence}`)
      await withBlocks({ nodes: 3, seed: i + 1 }, async (scene) => {
        const { world, cluster } = scene
        const store = cluster.store(world)
        const restart = async (): Promise<void> => {
          await scene.crash(1, 2, 3)
          await scene.start(1, 2, 3)
          await sleep(world, 3_000)
        }
        await each.run({ world, open: () => store.openBlobs(), restart })
        await store.close()
      })
    })
  }
})
