import type { StoreState } from '../../core/model/snapshot.ts'
import { storeModel } from '../groups/group-descriptor.ts'
import type { Plain } from '../operating/operator-calls.ts'
import type { OpenBackups } from './backup-calls.ts'
import { descriptorsIn } from './backup-state.ts'

/** Describes the data that a block keeps outside the key-value store, for backups. */
export interface BackupListing {
  /** The position of this source's sections in the backup file. Lower numbers come first. */
  readonly order: number
  /** The data models of the groups that this block backs up. Groups of undeclared models are reported as missing. */
  readonly models?: readonly string[]
  /**
   * Lists the data that the store state `state` refers to, but that is kept on other servers and so is not in
   * the backup. `own` is the state of the default store.
   */
  elsewhere?(state: StoreState, own: StoreState): string[]
}

/** Supplies a block's data on the node that a backup is read from. */
export interface BackupSource extends BackupListing {
  /** Returns this block's metadata for the reply that starts a backup (`backup.begin`). */
  list(state: StoreState): Record<string, Plain>
  /** Returns data to retain during the backup, so that it matches the saved state of the default store. */
  toHold?(own: StoreState): HeldData | undefined
  readonly calls: Readonly<Record<string, (argument: Plain, backups: OpenBackups) => Promise<Plain>>>
}

/** Data that is pinned for a backup. It stays readable from `hold()` until `release()`. */
export interface HeldData {
  hold(): Promise<void>
  /**
   * Fixes which data the backup contains: that which `own`, the saved state of the default store, refers to.
   * Returns metadata for the reply that starts the backup.
   */
  freeze(own: StoreState, mayLack: boolean): Record<string, Plain>
  chunks(): AsyncIterator<Chunk>
  renew(): void
  release(): void
}

/** A chunk of backup data. With `frames`, it holds a partition's records instead of part of a snapshot. */
export type Chunk = { readonly data: Uint8Array; readonly frames?: boolean; readonly done?: boolean }

export interface ListedGroup {
  readonly group: number
  readonly name: string
  /** False for a user's own data model, which a backup cannot hold. */
  readonly isStore: boolean
}

/** The groups that the default store lists, except those that a block backs up itself. */
export function groupsIn(defaultStore: StoreState, listings: readonly BackupListing[]): ListedGroup[] {
  return descriptorsIn(defaultStore)
    .filter(({ model = storeModel }) => !listings.some(({ models }) => models?.includes(model)))
    .map(({ id, name, model = storeModel }) => ({ group: id, name, isStore: model === storeModel }))
}

export function partsElsewhere(
  state: StoreState,
  defaultStore: StoreState,
  listings: readonly BackupListing[],
): string[] {
  return listings
    .toSorted((a, b) => a.order - b.order)
    .flatMap((listing) => listing.elsewhere?.(state, defaultStore) ?? [])
}
