import type { Operation } from '../api/operations.ts'
import type { ServiceContext } from '../service.ts'
import type { Background } from '../background.ts'
import type { Settings } from './settings.ts'
import type { Totals } from './totals.ts'

/** What the worker gives each service, and what the services have in common. */
export interface ServiceParts extends ServiceContext {
  readonly background: Background
  readonly settings: () => Settings
  readonly totals: Totals
}

export type Start = (parts: ServiceParts) => readonly Operation[]

/** A block that the engine cannot carry throws at its first use. That must fail a request, and not the worker's start. */
export function atFirstUse<T>(open: () => T): () => T {
  let opened: T | undefined
  return () => (opened ??= open())
}

/** Tasks run on the workers' own event loops, and mostly wait for the store. */
export const smallTask = { cpu: 0.25, memory: '8MiB', timeout: '30s' } as const
