import { existsSync } from 'node:fs'
import { quietWorld } from '../../../engines/open/open-engine.ts'
import { diskWaitMs, usualWaitMs } from '../../metrics/disk-wait.ts'
import { RecentQuantile } from '../../metrics/recent-quantile.ts'

const writes = 100
const block = new Uint8Array(4_096).fill(0x61)
const fileName = '.doctor'

/** Times durable 4 KiB writes to a temporary file, for `doctor`. Returns `undefined` if the folder is missing. */
export async function measureDiskSync(
  folder: string,
): Promise<{ readonly folder: string; readonly p50Ms: number; readonly p99Ms: number } | undefined> {
  if (!existsSync(folder)) return undefined
  const world = quietWorld(folder)
  const { disk } = world
  const times = new RecentQuantile()
  const file = await disk.open(fileName, { create: true })
  try {
    for (let i = 0; i < writes; i++) {
      times.add(await diskWaitMs(world, () => file.writeDurably(i * block.byteLength, [block])))
    }
  } finally {
    await file.close()
    await disk.remove(fileName)
  }
  return { folder, p50Ms: times.at(0.5) ?? 0, p99Ms: usualWaitMs(times) }
}
