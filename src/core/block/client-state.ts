import type { Store } from '../contracts/store.ts'
import type { Starter } from './owned-work.ts'

/** The state that all blocks on one store client share. */
interface ClientState {
  /** The open watches of every `AddressedWatch`. */
  readonly feeds: Set<object>
  /** The actor types that this process has opened, and that start workflows or jobs. */
  readonly starters: Set<Starter>
  slowWorkReports: number
}

/** Kept outside the stores, which may be the user's own objects. */
const states = new WeakMap<Store, ClientState>()

export function clientStateOf(store: Store): ClientState {
  if (!states.has(store)) states.set(store, { feeds: new Set(), starters: new Set(), slowWorkReports: 0 })
  return states.get(store) as ClientState
}
