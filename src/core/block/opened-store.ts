import type { Store } from '../contracts/store.ts'
import type { Guarantee } from './guarantees.ts'
import type { OperationContext } from './operation.ts'
import type { LeaseKeeper } from '../leases/lease-keeper.ts'
import type { Logger } from '../contracts/world.ts'

/** Takes one OTLP request, encoded as protocol buffers, or counts of work as JSON. */
export type Collector = (
  signal: 'traces' | 'logs' | 'metrics' | 'counts',
  body: Uint8Array,
) => Promise<unknown>

/** What `open()` shares with a console in the same process. */
export interface OpenedStore {
  /** Includes the login. Absent if the application opened the engine itself. */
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
}

/** Kept beside the stores, so that none of this is public, and logging a store prints no password. */
export const openedStores = new WeakMap<Store, OpenedStore>()

/** Where the engine of each home reports its background failures. */
export const homeLoggers = new WeakMap<Store, Logger>()
