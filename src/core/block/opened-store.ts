import type { CallOptions, Store } from '../contracts/store.ts'
import type { Guarantee } from './guarantees.ts'
import type { OperationContext } from './operation.ts'
import type { Work } from './owned-work.ts'
import type { LeaseKeeper } from '../leases/lease-keeper.ts'
import type { Logger } from '../contracts/world.ts'

/** Takes one OTLP request, encoded as protocol buffers, or counts of work as JSON. */
export type Collector = (
  signal: 'traces' | 'logs' | 'metrics' | 'counts',
  body: Uint8Array,
) => Promise<unknown>

/** What `open()` shares with the consoles, commands and blocks that are given only its store. */
export interface OpenedStore {
  /** The store's URL, including the login. Absent if the application opened the engine itself. */
  readonly url: string | undefined
  readonly parts: Pick<
    OperationContext,
    'store' | 'world' | 'secrets' | 'openLog' | 'openBlobs' | 'openHome'
  > & {
    readonly keeper?: LeaseKeeper
    readonly accept?: readonly Guarantee[] | undefined
  }
  /** These are closed before the store. */
  readonly attached: Set<{ close(): Promise<void> }>
  /** These receive the traces, logs and counters of this process. */
  collectors?: Set<Collector>
  /** Delivers the pending starts of actor types that this process has not opened. False if there are no actors. */
  deliverStoredStarts?: (work: Work, call: CallOptions) => Promise<boolean>
}

/** Kept outside the stores, which may be the user's own objects, so that logging a store prints no password. */
export const openedStores = new WeakMap<Store, OpenedStore>()

/** The store of an actor home. Its engine reports background failures to `homeLogger`. */
export type HomeStore = Store & { readonly homeLogger?: Logger }
