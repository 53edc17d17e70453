import type { World } from '../core/contracts/world.ts'

/** One fact about a server's set-up. `advice` names the setting to change. */
export type ServerCheck =
  | { readonly severity: 'ok'; readonly message: string }
  | {
      readonly severity: 'warning' | 'problem'
      readonly message: string
      readonly advice: string
      readonly isAdvisory?: boolean
      /** Whether this explains why writes are not durable. It then replaces the general warning. */
      readonly isCause?: boolean
    }

/** Tells `doctor` not to open the store: that would create tables, which make a later `pg_restore` fail. */
export const noStoreYet: ServerCheck = {
  severity: 'ok',
  message: 'this database has no Althing tables in that schema yet. If you expected data, check the URL',
}

/**
 * An engine's part of `althing doctor`. It opens and closes a connection of its own, and rejects as `open` does.
 * `isThorough` allows checks that cost too much for a console, which repeats them every minute.
 */
export type CheckServer = (url: string, world: World, isThorough?: boolean) => Promise<readonly ServerCheck[]>
