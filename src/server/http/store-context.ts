import { sharedSignal } from '../../core/base/shared-abort.ts'
import type { AlthingError } from '../../core/contracts/errors.ts'
import type { ReadOptions, RangeReply, RangeRequest, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import type { NodeStatus } from '../../cluster/node/node-status.ts'
import type { Plain } from '../../cluster/operating/operator-calls.ts'
import type { StreamSlots } from './live/stream-slots.ts'
import type { BackgroundService } from '../background-plugin.ts'

/** The node behind the API, as far as the API needs it. */
export interface ServedNode {
  status(): NodeStatus
  /** Why it serves nothing any more. */
  failure(): AlthingError | undefined
  /** The node's own copy, asked without the cluster. */
  rangeHere(request: RangeRequest): Promise<RangeReply>
  /** An operator call, made for the caller of the request that is being served; see `OperatorCalls`. */
  operate(name: string, argument: Plain): Promise<Plain>
}

/** What the routes of the store and the blocks work with, on any engine. */
export interface StoreContext {
  readonly world: World
  readonly node: Pick<ServedNode, 'rangeHere' | 'operate'>
  /** The store, with the permissions of the current request's caller. */
  readonly store: Store
  /** Throws `missing-guarantee` if the store may lose a user's key, and nobody has accepted that. */
  readonly assertMayPut?: () => void
  /** Bounds the event streams that are open. */
  readonly streams: StreamSlots
  /** The background services of the blocks. */
  readonly services: readonly BackgroundService[] | undefined
}

/** Time for a call on the store that the caller gave no time. */
export const callTimeoutMs = 5_000

/** Options of a call made for a request: it ends with the request. */
export function callOptions(signal: AbortSignal, timeoutMs = callTimeoutMs): ReadOptions {
  return { signal: sharedSignal(signal), timeoutMs }
}
