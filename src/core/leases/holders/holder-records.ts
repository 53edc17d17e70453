// What a process stores about itself, so that others can end its leases when it dies.
import { acceptedPrefix } from '../../block/accepted-weaknesses.ts'
import { digestOf } from '../../block/digest.ts'
import type { LeaseId, Store } from '../../contracts/store.ts'
import type { World } from '../../contracts/world.ts'

/** Existing roles may write here, also in a full store. These keys sort last, and older readers skip them. */
export const holdersPrefix = `${acceptedPrefix}~holders/`

/** One key for each process. Every process watches them. */
export const processesPrefix = `${holdersPrefix}processes/`

/** One key on each lease of a process. Nobody watches them, so a new lease wakes nobody. */
export function marksPrefix(process: string): string {
  return `${holdersPrefix}leases/${process}/`
}

export interface ProcessEntry {
  readonly program: string
  /** See `Presence`. */
  readonly sign?: string | undefined
  /** The process has opened the store's folder itself, which only one can do at a time. */
  readonly ownsFolder?: boolean
  /** Set by another process that has missed this one. The process clears it if it lives. */
  readonly isMissed?: boolean
}

export interface LeaseMark {
  /** Any role may put a key on any lease. Only the holder and its machine can compute this. */
  readonly seal: string
}

export function sealOf(secret: string, lease: LeaseId): string {
  return digestOf([secret, lease])
}

export interface HolderParts {
  readonly store: Store
  readonly world: World
  readonly program: string
  readonly ownsFolder: boolean
}
