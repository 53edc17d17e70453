import { clientOn } from '../../src/blocks/althing.ts'
import type { App } from '../../src/core/block/test-bed.test-support.ts'
import type { LeaseKeeper } from '../../src/core/leases/lease-keeper.ts'

/**
 * Gives a program the parts that `open` builds. The cases wait for leases of their own TTLs, so `maxOutage` is off.
 * The programs of a case share one process, as on `memory:`, so nothing can prove one of them dead.
 */
export function opened(app: App): App & { readonly keeper: LeaseKeeper } {
  const { world, keeper } = clientOn(app, 'memory', { accept: app.accept, maxOutage: 0 }).parts
  return { ...app, world, keeper }
}
