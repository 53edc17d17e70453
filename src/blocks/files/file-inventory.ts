import { markMigrated } from '../../core/block/pairing.ts'
import type { BlockData } from '../../core/contracts/block-data.ts'
import { fileBlobsPrefix } from '../../core/contracts/file-marks.ts'
import { decodeCounter } from './quotas.ts'
import { withClosing } from '../../core/base/ending-with.ts'

/** Describes the block's keys and blobs to tools that cover the whole store, such as migration. */
export const fileInventory: BlockData = {
  toFree: 'althing files rm PATH, then althing files collect',
  keys: [
    { prefix: '/althing/files/', lifetime: 'durable' },
    { prefix: '/althing/files/pair', lifetime: 'durable', rewrite: markMigrated },
    { prefix: '/althing/files/l/', lifetime: 'process' },
    {
      prefix: '/althing/files/q/',
      lifetime: 'durable',
      decode: ({ value }) => decodeCounter(value),
      // An unfinished count relies on the old store's history. The next reader starts it again.
      rewrite: async ({ key, value }) => (decodeCounter(value).pending === undefined ? undefined : { key }),
    },
  ],
  blobs: fileBlobsPrefix(),
  async check({ store, world }) {
    const { fileRequirements, FileService } = await import('./file-service.ts')
    const { LeaseKeeper } = await import('../../core/leases/lease-keeper.ts')
    const { problems } = await withClosing(new LeaseKeeper(store, world), (keeper) => {
      const files = new FileService({ store, world, keeper, accept: fileRequirements.needs })
      return withClosing(files, () => files.check('/', { deep: true }))
    })
    return problems.map(({ path, problem }) => `${path}: ${problem}`)
  },
}
