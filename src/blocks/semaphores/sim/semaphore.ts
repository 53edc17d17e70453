import type { User } from '../../../testing/recipe-simulation/user.ts'
import { SemaphoreService } from '../semaphore.ts'
import { type Client, type Holding, SharedRightsWorkload } from '../../locks/sim/shared-rights.ts'

const limit = 3

/** Simulates a semaphore. Its holders together may have no more permits than the limit. */
export class SemaphoreWorkload extends SharedRightsWorkload {
  readonly leavesNothingUnder = ['/althing/semaphores/']
  protected readonly rule = { kind: 'permits', limit } as const

  protected open(user: User): Client {
    const service = new SemaphoreService(user.parts)
    const take = async (permits: number, waitTimeout: string | number): Promise<Holding> => {
      const permit = await service.acquire('permits', { permits, limit, ttl: user.ttlMs, waitTimeout })
      return { handle: permit, fences: [permit.fence], parts: [{ name: 'permits', weight: permits }] }
    }
    return {
      take: () => take(user.random.integer(1, limit), user.random.pick([500, 3_000, 6_000])),
      takeAll: (waitTimeout) => take(limit, waitTimeout),
      close: () => service.close(),
    }
  }
}
