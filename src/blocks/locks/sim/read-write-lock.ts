import type { User } from '../../../testing/recipe-simulation/user.ts'
import { LockService } from '../lock.ts'
import { type Client, type Holding, SharedRightsWorkload } from './shared-rights.ts'

/** Simulates a read-write lock. Either readers hold it, or one writer. */
export class ReadWriteLockWorkload extends SharedRightsWorkload {
  readonly leavesNothingUnder = ['/althing/locks/']
  protected readonly rule = { kind: 'readers-or-one-writer' } as const

  protected open(user: User): Client {
    const service = new LockService(user.parts)
    const take = async (mode: 'read' | 'write', waitTimeout: string | number): Promise<Holding> => {
      const lock = await service.acquire('book', { mode, ttl: user.ttlMs, waitTimeout })
      const weight = mode === 'write' ? 1 : 0
      return { handle: lock, fences: [lock.fence], parts: [{ name: 'book', weight }] }
    }
    return {
      take: () => take(user.random.chance(0.6) ? 'read' : 'write', user.random.pick([500, 3_000, 6_000])),
      takeAll: (waitTimeout) => take('write', waitTimeout),
      close: () => service.close(),
    }
  }
}
