// A store's format level says which stored forms it may contain. It belongs to the store, and not to a process
// (docs/design/postgres.md#a-store-has-a-format-level).
import { objectFromBytes } from '../base/json-bytes.ts'
import type { KeyValue } from './store.ts'

/** Absent at level 1, which every release reads. */
export const formatLevelKey = '/althing/format-level'

/** From level 2 on, PostgreSQL keeps workflow runs in tables. */
export const newestFormatLevel = 2

export interface FormatLevel {
  readonly level: number
  /** Set while some data still has the format of the previous level. */
  readonly isMoving?: true | undefined
}

export function formatLevelIn(kv: KeyValue | undefined): FormatLevel {
  return { level: 1, ...(kv && objectFromBytes<FormatLevel>(kv.value)) }
}

/** Commands and consoles write these keys, so a store with only these still counts as unused. In key order. */
export const operatorPrefixes = ['/althing/accepted/', '/althing/alerts/', '/althing/doctor/']

/** Marks the options of `open` as a command's, which leaves a new store's level undecided. Shared across bundles. */
export const asCommand: unique symbol = Symbol.for('althing.asCommand')
export const commandOptions: object = { [asCommand]: {} }
