import type { Althing, OpenOptions } from 'althing'
import type { Release } from '../release.ts'

/**
 * Work that one release begins and a later one finishes. Recordings refer to a scenario by name, so its `resume` must
 * keep fitting them: to record something else, add a scenario.
 */
export interface Scenario<Notes = void> {
  /** The first release whose behaviour it needs. Release 0.7 can behave as each earlier one: see `record-settings.ts`. */
  readonly since?: string
  /** The last release whose behaviour allows it. */
  readonly until?: string
  /** The data is copied while the writer is still open, as after a crash. By default the writer closes first. */
  readonly isInterrupted?: boolean
  /** Runs on the recorded release. Its result is stored as JSON, and passed to `resume`. */
  begin(althing: Althing, release: Release): Promise<Notes>
  /** Runs on today's code, at the same time as the other scenarios. Throws if anything is lost. */
  resume(althing: Althing, notes: Notes): Promise<void>
}

/** For everything that expires by the calendar. A lease needs less, because its time starts again with its server. */
export const century = '36500d'

/** Keys that a change of encoding could damage or confuse. */
export const awkwardKeys = ['größe', '日本語/🦊', '7', '007', '10', '50% off']

/** A handler for work that the recorded release has done already. */
export function neverAgain(): never {
  throw new Error('finished work ran again')
}

const accept = ['durable', 'lease-survives-failover', 'server-time'] as const

/**
 * A second client on the recorder's store, so it stays open. Unlike a client from `open`, it does not tie its leases to
 * its process: a later process cannot prove it dead, and finds its locks still held.
 */
export const secondClient = (
  { raw, world }: Althing,
  { main }: Release,
  options: Pick<OpenOptions, 'serverless' | 'configKeys'> = {},
): Althing => new main.Althing(raw, world, { accept, ...options })
