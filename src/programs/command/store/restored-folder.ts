import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { withClosing } from '../../../core/base/ending-with.ts'
import { type RestorePlan, restoreNode, restoreFiles } from '../../backup/restore-backup.ts'
import { storeDirectory } from '../../../engines/open/data-folder.ts'
import { quietWorld } from '../../../engines/open/open-engine.ts'
import { openNodeStorage } from '../../../cluster/storage/node-storage.ts'
import type { BackupPart } from '../../../server/backup/backup-types.ts'

/** Restores one node's data folder. The store is renamed into place last, so no node starts from half a backup. */
export async function makeFolder(
  folder: string,
  identity: { readonly clusterId: string; readonly nodeId: number },
  plan: RestorePlan,
  readAgain: () => AsyncIterable<BackupPart>,
): Promise<void> {
  const world = quietWorld(folder)
  const partial = `${storeDirectory}.partial`
  await rm(join(folder, partial), { recursive: true, force: true })
  await withClosing(await openNodeStorage(world, partial, { identity }), async (storage) => {
    await restoreFiles(world, partial, identity.nodeId, plan, readAgain)
    await restoreNode(storage, identity.nodeId, plan, readAgain)
  })
  await world.disk.rename(partial, storeDirectory)
  await world.disk.syncDirectory('')
}
