// A format belongs to the store, and not to a process (docs/decisions/0182-a-store-has-a-format-level.md).
import { objectFromBytes } from '../base/json-bytes.ts'
import type { KeyValue } from './store.ts'

/** Absent at level 1, which every release reads. */
export const formatLevelKey = '/althing/format-level'

/** 2: on PostgreSQL, workflow runs are in tables. */
export const newestFormatLevel = 2

export interface FormatLevel {
  readonly level: number
  /** Some data still has the form of the level before. */
  readonly isMoving?: true | undefined
}

export function formatLevelIn(kv: KeyValue | undefined): FormatLevel {
  return { level: 1, ...(kv && objectFromBytes<FormatLevel>(kv.value)) }
}

/** Commands and consoles write these, so they do not make a store used. In key order. */
export const operatorPrefixes = ['/althing/accepted/', '/althing/alerts/', '/althing/doctor/']

/** In the options of `open`: this is no application, so it leaves the level of a new store undecided. The key commands have a bundle of their own, hence `Symbol.for`. */
export const asCommand: unique symbol = Symbol.for('althing.asCommand')
export const commandOptions: object = { [asCommand]: true }
