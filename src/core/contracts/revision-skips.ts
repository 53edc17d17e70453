import type { Store } from './store.ts'

/** A migration writes it again and again, until the new store's revision has passed the old one's. */
export const raiseKey = '\u0001althing/migration-revision'

/** For engines that can skip ahead to a revision. A call may drop the history, or do only part of the work. It never goes back. */
export const revisionSkips = new WeakMap<Store, (revision: number, gap: number) => Promise<unknown>>()
