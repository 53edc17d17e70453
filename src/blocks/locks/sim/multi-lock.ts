import { partsOf } from '../../../testing/recipe-simulation/user.ts'
import { LockService } from '../lock.ts'
import type { CreateWorkload } from '../../../testing/recipe-simulation/workload.ts'
import { type Holding, holdingOf, type SharedKind, SharedRightsWorkload } from './shared-rights.ts'

const lockNames = ['lock1', 'lock2', 'lock3'] as const

const multiLocks: SharedKind = {
  prefix: '/althing/locks/',
  rule: { kind: 'permits', limit: 1 },
  open: (user) => {
    const service = new LockService(partsOf(user))
    const take = async (names: readonly string[], waitTimeout: string | number): Promise<Holding> => {
      const locks = await service.acquireAll(names, { ttl: user.configuration.ttlMs, waitTimeout })
      return holdingOf(
        locks,
        locks.fences,
        locks.fences.map(({ name }) => ({ name, weight: 1 })),
      )
    }
    return {
      take: () => {
        const names = user.random.shuffle(lockNames).slice(0, user.random.integer(1, 3))
        return take(names, user.random.pick([500, 3_000, 6_000]))
      },
      takeAll: (waitTimeout) => take(lockNames, waitTimeout),
      close: () => service.close(),
    }
  },
}

export const createWorkload: CreateWorkload = (stage) => new SharedRightsWorkload(stage, multiLocks)
