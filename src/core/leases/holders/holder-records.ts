// What a process stores about itself, so that others can end its leases when it dies.
import { acceptedPrefix } from '../../block/accepted-weaknesses.ts'
import { digestOf } from '../../block/digest.ts'
import type { LeaseId, Store } from '../../contracts/store.ts'
import type { World } from '../../contracts/world.ts'

/** Existing roles may write here, also in a full store. These keys sort last, and older readers skip them. */
export const holdersPrefix = `${acceptedPrefix}~holders/`

/** One key for each process. Every process watches them. */
export const processesPrefix = `${holdersPrefix}processes/`

/** The prefix of a process's marks: one key on each of its leases. Nobody watches them, so they wake nobody. */
export function marksPrefix(process: string): string {
  return `${holdersPrefix}leases/${process}/`
}

export interface ProcessEntry {
  readonly program: string
  /** Identifies the process on its machine. See `Presence`. */
  readonly sign?: string | undefined
  /** True if the process has opened the store's folder itself, which only one can do at a time. */
  readonly ownsFolder?: boolean
  /** Set by another process that has found this one overdue. This process clears it if it is alive. */
  readonly isMissed?: boolean
}

export interface LeaseMark {
  /** Proves that the mark is genuine, since anyone may put a key on a lease. It derives from the process's secret. */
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
  /** True if other processes may use the folder too. They need this one's sign to learn of its death. */
  readonly sharesFolder?: boolean
}
