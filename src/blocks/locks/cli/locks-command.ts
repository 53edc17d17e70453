import type { Command } from 'commander'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { ForcedRelease } from '../forced-release.ts'
import { LockOverview } from '../lock-overview.ts'
import { wholeNumber } from '../../../cli/arguments.ts'
import { formatLocks, formatReleases } from '../format-locks.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'
import { print } from '../../../cli/output.ts'
import { withStore } from '../../../cli/target.ts'

export const release = {
  '--release': 'take it from its holder (needs --by and --reason)',
  '--token <number>': 'only from the holder with this token; needed if there are several',
  '--by <who>': 'your name, for the record',
  '--reason <text>': 'the reason, for the record',
  '--releases': 'show what was released by force',
} as const

// Looking needs no guarantee of the store. So these commands use the overviews, not the services.

/** `althing locks [NAME]` */
export function registerLocksCommand(program: Command): void {
  addCommand(program, 'locks', {
    about: 'show who holds each lock, since when, and who waits',
    takes: { '[name]': 'this lock only', ...release },
    run: (typed) =>
      withStore(typed, async ({ raw, world }) => {
        const overview = new LockOverview(raw, world)
        if (await released(overview, typed)) return
        const { name, json } = typed
        const found = name === undefined ? await overview.list({}) : [await overview.explain(name, {})]
        await print(json, found, formatLocks(found, world.clock.wallMs()))
      }),
  })
}

type ReleaseOptions = Typed<typeof release> & { readonly name?: string }

/** Whether it was asked to release by force, or for what was. */
export async function released(
  overview: {
    forceRelease(name: string, order: ReturnType<typeof orderOf>): Promise<ForcedRelease>
    forcedReleases(name: string): Promise<readonly ForcedRelease[]>
  },
  options: ReleaseOptions,
): Promise<boolean> {
  const { name, json } = options
  if (options.release === true) {
    const record = await overview.forceRelease(given(name), orderOf(options))
    await print(json, record, formatReleases([record]))
  } else if (options.releases === true) {
    const records = await overview.forcedReleases(given(name))
    await print(json, records, formatReleases(records))
  }
  return options.release === true || options.releases === true
}

export function given(name: string | undefined): string {
  if (name === undefined) throw invalidArgument('name', name, 'a name')
  return name
}

export function orderOf({ by = '', reason = '', token }: ReleaseOptions) {
  if (by === '') throw invalidArgument('--by', by, 'your name')
  if (reason === '') throw invalidArgument('--reason', reason, 'the reason')
  return { by, reason, token: wholeNumber('--token', token) }
}
