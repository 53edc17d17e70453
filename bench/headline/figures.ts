import type { Comparison } from './headline.ts'
import type { Load, Machine } from './machine.ts'

/** A comparison, and how it came about. */
export interface Run extends Omit<Comparison, 'json'> {
  /** The day in UTC. */
  readonly date: string
  readonly machine: Machine
  readonly load: Load
  /** The headline's own options. */
  readonly args: readonly string[]
}

export interface Entry {
  /** The last run that came to its end. */
  readonly run?: Run
  /** The day of a later run that did not. */
  readonly failedOn?: string
}

/** The content of `figures.json`, by the name of the headline. */
export type Figures = Readonly<Record<string, Entry>>

/** A failure keeps the older figures, with their own date. A run replaces them, and ends the failure. */
export function renewed(figures: Figures, name: string, outcome: Entry): Figures {
  return { ...figures, [name]: outcome.run === undefined ? { ...figures[name], ...outcome } : outcome }
}
