import { partsOf } from '../../../testing/recipe-simulation/user.ts'
import { LockService } from '../lock.ts'
import type { CreateWorkload } from '../../../testing/recipe-simulation/workload.ts'
import { type Holding, holdingOf, type SharedKind, SharedRightsWorkload } from './shared-rights.ts'

const readWriteLocks: SharedKind = {
  prefix: '/althing/locks/',
  rule: { kind: 'readers-or-one-writer' },
  open: (user) => {
    const service = new LockService(partsOf(user))
    const take = async (mode: 'read' | 'write', waitTimeout: string | number): Promise<Holding> => {
      const lock = await service.acquire('book', { mode, ttl: user.configuration.ttlMs, waitTimeout })
      return holdingOf(lock, [lock.fence], [{ name: 'book', weight: mode === 'write' ? 1 : 0 }])
    }
    return {
      take: () => take(user.random.chance(0.6) ? 'read' : 'write', user.random.pick([500, 3_000, 6_000])),
      takeAll: (waitTimeout) => take('write', waitTimeout),
      close: () => service.close(),
    }
  },
}

export const createWorkload: CreateWorkload = (stage) => new SharedRightsWorkload(stage, readWriteLocks)
