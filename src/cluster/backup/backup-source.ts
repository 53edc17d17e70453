import type { StoreState } from '../../core/model/snapshot.ts'
import { storeModel } from '../groups/group-descriptor.ts'
import type { Plain } from '../operating/operator-calls.ts'
import type { OpenBackups } from './backup-calls.ts'
import { descriptorsIn } from './backup-state.ts'

/** What the keys of a store say of a block's data outside it. */
export interface BackupListing {
  /** The place of its sections in a backup file, lowest first. */
  readonly order: number
  /** Models of the groups that the block saves. A backup names groups of undeclared models as lacking. */
  readonly models?: readonly string[]
  /** Data that `state` refers to, and the cluster does not hold. `own` is the state of group 1. */
  elsewhere?(state: StoreState, own: StoreState): string[]
}

/** A block's part in a backup, on the node that is read. */
export interface BackupSource extends BackupListing {
  /** Its fields in the answer to `backup.begin`. */
  list(state: StoreState): Record<string, Plain>
  /** For data that must match the saved state of group 1. */
  toHold?(own: StoreState): HeldData | undefined
  readonly calls: Readonly<Record<string, (argument: Plain, backups: OpenBackups) => Promise<Plain>>>
}

/** Data that stays readable from `hold` to `release`. */
export interface HeldData {
  hold(): Promise<void>
  /** Chooses the data that `own` lists. Returns fields for the answer to `backup.begin`. */
  freeze(own: StoreState, mayLack: boolean): Record<string, Plain>
  chunks(): AsyncIterator<Chunk>
  renew(): void
  release(): void
}

/** `frames`: it holds records of a partition, and no snapshot. */
export type Chunk = { readonly data: Uint8Array; readonly frames?: boolean; readonly done?: boolean }

export interface ListedGroup {
  readonly group: number
  readonly name: string
  /** No backup can hold a model of the user's own. */
  readonly isStore: boolean
}

/** The groups that the cluster's own group lists, except those that a block saves. */
export function groupsIn(own: StoreState, listings: readonly BackupListing[]): ListedGroup[] {
  return descriptorsIn(own)
    .filter(({ model = storeModel }) => !listings.some(({ models }) => models?.includes(model)))
    .map(({ id, name, model = storeModel }) => ({ group: id, name, isStore: model === storeModel }))
}

export function partsElsewhere(
  state: StoreState,
  own: StoreState,
  listings: readonly BackupListing[],
): string[] {
  return listings.toSorted((a, b) => a.order - b.order).flatMap((each) => each.elsewhere?.(state, own) ?? [])
}
