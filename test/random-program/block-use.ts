import type { Althing } from 'althing'

/** The time to live of everything that expires. */
export const ttl = 120_000

/** Few names, so that steps meet each other's data. */
export const names = ['7', 'größe'] as const

/** What one block's part of the program works with, from a start of the application to its end. */
export interface Application {
  readonly althing: Althing
  /** A second store. On a cluster it is sharded. */
  readonly sharded: Althing
  /** Counts a run of a handler. */
  readonly ran: (what: string) => void
  /** Throws unless the token is above all earlier ones of this name. */
  readonly grows: (name: string, token: number | bigint) => void
  readonly until: (condition: () => unknown) => Promise<void>
}

/** Results and error codes are compared between runs, so they hold no times and no revisions. */
export interface Actions {
  /** `n` is random, and differs in each step. */
  readonly steps: Readonly<Record<string, (name: string, n: number) => Promise<unknown>>>
  /** Finishes waiting work and reads all data: after the last step, and again when `ttl` has passed. */
  readonly read?: (name: string) => Promise<unknown>
}

export type BlockUse = (application: Application) => Actions | Promise<Actions>

/** Waits for a call whose result differs between runs. */
export async function done(call: Promise<unknown>): Promise<void> {
  await call
}
