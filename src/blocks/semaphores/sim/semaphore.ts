import { partsOf } from '../../../testing/recipe-simulation/user.ts'
import { SemaphoreService } from '../semaphore.ts'
import type { CreateWorkload } from '../../../testing/recipe-simulation/workload.ts'
import {
  type Holding,
  holdingOf,
  type SharedKind,
  SharedRightsWorkload,
} from '../../locks/sim/shared-rights.ts'

const limit = 3

const semaphores: SharedKind = {
  prefix: '/althing/semaphores/',
  rule: { kind: 'permits', limit },
  open: (user) => {
    const service = new SemaphoreService(partsOf(user))
    const take = async (permits: number, waitTimeout: string | number): Promise<Holding> => {
      const { ttlMs: ttl } = user.configuration
      const permit = await service.acquire('permits', { permits, limit, ttl, waitTimeout })
      return holdingOf(permit, [permit.fence], [{ name: 'permits', weight: permits }])
    }
    return {
      take: () => take(user.random.integer(1, limit), user.random.pick([500, 3_000, 6_000])),
      takeAll: (waitTimeout) => take(limit, waitTimeout),
      close: () => service.close(),
    }
  },
}

export const createWorkload: CreateWorkload = (stage) => new SharedRightsWorkload(stage, semaphores)
