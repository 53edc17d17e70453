import type { Disk, DiskFile, World } from '../../../core/contracts/world.ts'
import type { Simulation } from '../../../testing/world/simulation.ts'

/** Redis syncs once a second, and a replica may lag as much. */
const lagMs = 1_000

/**
 * A server that acknowledges writes before they are durable. A failover loses the newest, and leaves an intact store.
 */
export class LossyServer {
  readonly #simulation: Simulation
  readonly #listeners = new Set<() => void>()
  readonly #carefulCalls = new Set<object>()
  readonly #leaseIds = new Set<number>()

  constructor(simulation: Simulation) {
    this.#simulation = simulation
  }

  /** Returns a function that removes the listener. */
  onRestart(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Syncs every write while `work` runs, for at most `timeoutMs`, since its caller may crash meanwhile. */
  async carefully(timeoutMs: number, work: () => Promise<unknown>): Promise<void> {
    const call = {}
    this.#carefulCalls.add(call)
    this.#simulation.after(timeoutMs, () => this.#carefulCalls.delete(call))
    await work().finally(() => this.#carefulCalls.delete(call))
  }

  /** Returns false if a client has been given this id before. */
  claimLeaseId(lease: number): boolean {
    if (this.#leaseIds.has(lease)) return false
    this.#leaseIds.add(lease)
    return true
  }

  /** Call it at each start of the server. Returns the world that the server must use. */
  started(world: World): World {
    for (const listener of this.#listeners) listener()
    return { ...world, disk: syncingLate(world, () => this.#carefulCalls.size > 0) }
  }
}

/** Writes become durable up to a second late, and before any other change does. */
function syncingLate({ disk, timers }: World, isCareful: () => boolean): Disk {
  const unsynced = new Set<DiskFile>()
  const flush = async (): Promise<void> => {
    const files = [...unsynced]
    unsynced.clear()
    for (const file of files) await file.sync()
  }
  const afterFlush =
    <Args extends unknown[]>(action: (...args: Args) => Promise<void>) =>
    async (...args: Args): Promise<void> => {
      await flush()
      await action(...args)
    }
  const late = (file: DiskFile): DiskFile => ({
    size: () => file.size(),
    read: (offset, length) => file.read(offset, length),
    write: (offset, chunks) => file.write(offset, chunks),
    truncate: (size) => file.truncate(size),
    sync: afterFlush(() => file.sync()),
    close: afterFlush(() => file.close()),
    async writeDurably(offset, chunks) {
      await file.write(offset, chunks)
      if (unsynced.size === 0) timers.after(lagMs, () => void flush())
      unsynced.add(file)
      if (isCareful()) await flush()
    },
  })
  return {
    open: async (path, options) => late(await disk.open(path, options)),
    read: (path) => disk.read(path),
    list: (directory) => disk.list(directory),
    makeDirectory: (path) => disk.makeDirectory(path),
    freeBytes: (directory) => disk.freeBytes(directory),
    lock: (directory) => disk.lock(directory),
    rename: afterFlush((from: string, to: string) => disk.rename(from, to)),
    remove: afterFlush((path: string) => disk.remove(path)),
    syncDirectory: afterFlush((path: string) => disk.syncDirectory(path)),
  }
}
