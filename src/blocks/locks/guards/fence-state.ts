import type { FenceStamp } from '../../../core/block/fencing.ts'

/**
 * What a guarded resource outside the store remembers, so that it can refuse stale holders.
 *
 * - `exclusive`: the largest token of a write lock or a leadership.
 * - `shared`: the largest token of a read lock. A reader is stale after a later writer, and a writer after any later
 *   holder.
 * - `live`: the newest list of a semaphore's holders that any of them has shown, as of revision `asOf`. Permits are
 *   released in any order, so no largest token would do. A holder that shows an older list must be in this one.
 *
 * All tokens for one resource must come from one lock name, since the order of tokens means nothing across names.
 */
export interface FenceState {
  readonly exclusive: number
  readonly shared: number
  readonly asOf: number
  readonly live: readonly number[]
}

export const initialFenceState: FenceState = { exclusive: 0, shared: 0, asOf: 0, live: [] }

/** Returns the state after admitting `stamp`, or `undefined` if the stamp is stale. */
export function admit(state: FenceState, stamp: FenceStamp): FenceState | undefined {
  const { token } = stamp
  switch (stamp.kind) {
    case undefined:
      return token < state.exclusive || token < state.shared ? undefined : { ...state, exclusive: token }
    case 'shared':
      return token < state.exclusive ? undefined : { ...state, shared: Math.max(state.shared, token) }
    case 'member':
      if (stamp.asOf >= state.asOf) return { ...state, asOf: stamp.asOf, live: stamp.live }
      return state.live.includes(token) ? state : undefined
  }
}
