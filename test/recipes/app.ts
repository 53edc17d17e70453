import { clientOn } from '../../src/blocks/althing.ts'
import type { App } from '../../src/core/block/test-bed.test-support.ts'
import { chosenCompatibility, isAtLeast, newestRelease } from '../../src/core/contracts/compatibility.ts'
import type { LeaseKeeper } from '../../src/core/leases/lease-keeper.ts'

/** The unit tests run the same cases without a setting. */
export const compatibility = chosenCompatibility() ?? newestRelease

/**
 * Gives a program the parts that `open` builds. The cases wait for leases of their own TTLs, so `maxOutage` is off.
 * The programs of a case share one process, as on `memory:`, so nothing can prove one of them dead.
 */
export function opened(app: App): App & { readonly keeper: LeaseKeeper } {
  const options = {
    compatibility,
    accept: app.accept,
    maxOutage: isAtLeast(compatibility, '0.5') ? 0 : undefined,
  }
  const { world, keeper } = clientOn(app, 'memory', options).parts
  return { ...app, world, keeper }
}
