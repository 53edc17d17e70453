import type { Store } from './store.ts'

/** For engines that can skip ahead to a revision. A call may drop the history, or do only part of the work. It never goes back. */
export const revisionSkips = new WeakMap<Store, (revision: number) => Promise<unknown>>()
