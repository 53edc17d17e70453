import { decorated } from '../../core/base/decorated.ts'
import type { Disk, DiskFile, World } from '../../core/contracts/world.ts'
import { diskWaitMs } from './disk-wait.ts'

export interface DiskMeter {
  /** Called after each sync or durable write. `waitMs` is the disk's share, and only known for small sampled ones. */
  synced(seconds: number, waitMs: number | undefined): void
  /** Called with the number of bytes read or written. */
  transferred(bytes: number): void
}

/** Writes of this size, such as snapshots and new log segments, are slow on any disk. */
const bulkBytes = 512 * 1024
/** Measuring the disk's share needs a timer, so at most one sync of a file is sampled in this time. */
const sampleMs = 20

/** Wraps a node's disk to time each sync, since the latency of durable writes decides a store's speed. */
export function measureDisk(world: World, meter: DiskMeter): Disk {
  const { disk } = world
  return decorated(disk, {
    open: async (path, options) => measureFile(await disk.open(path, options), world, meter),
  })
}

function measureFile(file: DiskFile, world: World, meter: DiskMeter): DiskFile {
  let unsyncedBytes = 0
  let sampledMs = -Infinity
  const counted = (chunks: readonly Uint8Array[]): readonly Uint8Array[] => {
    const bytes = chunks.reduce((sum, { byteLength }) => sum + byteLength, 0)
    unsyncedBytes += bytes
    meter.transferred(bytes)
    return chunks
  }
  const timed = async (sync: () => Promise<void>): Promise<void> => {
    const startedMs = world.clock.monotonicMs()
    let waitMs: number | undefined
    if (startedMs - sampledMs < sampleMs) await sync()
    else {
      sampledMs = startedMs
      waitMs = await diskWaitMs(world, sync)
    }
    const seconds = (world.clock.monotonicMs() - startedMs) / 1_000
    meter.synced(seconds, unsyncedBytes < bulkBytes ? waitMs : undefined)
    unsyncedBytes = 0
  }
  return {
    size: () => file.size(),
    read: async (offset, length) => {
      const bytes = await file.read(offset, length)
      meter.transferred(bytes.byteLength)
      return bytes
    },
    write: (offset, chunks) => file.write(offset, counted(chunks)),
    writeDurably: (offset, chunks) => timed(() => file.writeDurably(offset, counted(chunks))),
    sync: () => timed(() => file.sync()),
    truncate: (size) => file.truncate(size),
    close: () => file.close(),
  }
}
