import type { User } from '../../../testing/recipe-simulation/user.ts'
import { LockService } from '../lock.ts'
import { type Client, type Holding, SharedRightsWorkload } from './shared-rights.ts'

const lockNames = ['lock1', 'lock2', 'lock3'] as const

/** Simulates users that acquire several locks together. Each lock may have only one holder. */
export class MultiLockWorkload extends SharedRightsWorkload {
  readonly leavesNothingUnder = ['/althing/locks/']
  protected readonly rule = { kind: 'permits', limit: 1 } as const

  protected open(user: User): Client {
    const service = new LockService(user.parts)
    const take = async (names: readonly string[], waitTimeout: string | number): Promise<Holding> => {
      const locks = await service.acquireAll(names, { ttl: user.ttlMs, waitTimeout })
      const parts = locks.fences.map(({ name }) => ({ name, weight: 1 }))
      return { handle: locks, fences: locks.fences, parts }
    }
    return {
      take: () => {
        const names = user.random.shuffle(lockNames).slice(0, user.random.integer(1, 3))
        return take(names, user.random.pick([500, 3_000, 6_000]))
      },
      takeAll: (waitTimeout) => take(lockNames, waitTimeout),
      close: () => service.close(),
    }
  }
}
