import { lateModule } from '../../../core/base/late-module.ts'
import type { EngineAdapters } from '../../../engines/engine-adapters.ts'

/** Opens each engine's own blob storage. The adapters are loaded on first use. */
export const blobAdapters: EngineAdapters = {
  async clusterBlobs({ world, openPool, openDefaultStore }) {
    const [{ ClusterBlobs }, { BlockLink }] = await lateModule(() =>
      Promise.all([import('./cluster/cluster-blobs.ts'), import('./cluster/block-link.ts')]),
    )
    const pool = openPool()
    const store = openDefaultStore()
    pool.onClose(() => void store.close())
    return new ClusterBlobs(world, store, new BlockLink(world, pool))
  },
  postgresBlobSchema: async () => (await import('./postgres/blob-schema.ts')).blobSchema,
  postgresBlobs: async (access) => (await import('./postgres/postgres-blobs.ts')).postgresBlobs(access),
  async localBlobs({ world, directory, files }) {
    const { BlobFolder } = await lateModule(() => import('./folder/blob-folder.ts'))
    const place = directory === undefined ? undefined : `${directory}/blobs`
    return await BlobFolder.open(world, { directory: place, spaceLowBytes: files?.spaceLowBytes })
  },
}
