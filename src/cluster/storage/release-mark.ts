import { warnOfEarlierRelease } from '../../core/contracts/compatibility.ts'
import type { World } from '../../core/contracts/world.ts'

const markName = 'opened-after-0.2'

/** Folders of 0.1 and 0.2 look alike. Later releases leave an empty file, so that only the first open warns. */
export async function markRelease(world: World, directory: string, isNew: boolean): Promise<void> {
  // No release has written a simulated disk.
  if (world.isSimulated === true) return
  try {
    if ((await world.disk.list(directory)).includes(markName)) return
    if (!isNew) warnOfEarlierRelease(world, 'this data folder was written by Althing 0.2 or earlier')
    await (await world.disk.open(`${directory}/${markName}`, { create: true })).close()
  } catch {
    // A full disk must not stop the start. The next open warns again.
  }
}
