import type { Command } from 'commander'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { LockOverview } from '../lock-overview.ts'
import { SemaphoreOverview } from '../../semaphores/semaphore-overview.ts'
import { wholeNumber } from '../../../cli/arguments.ts'
import { formatLocks, formatReleases, formatSemaphores } from '../format-locks.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'
import { print } from '../../../cli/output.ts'
import { withStore } from '../../../cli/target.ts'

const release = {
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

/** `althing semaphores [NAME]` */
export function registerSemaphoresCommand(program: Command): void {
  addCommand(program, 'semaphores', {
    about: 'show the permits of each semaphore: who holds them, and who waits',
    takes: {
      '[name]': 'this semaphore only',
      ...release,
      '--set-limit <number>':
        "set the limit for all programs, or 'none' to undo that (needs --by and --reason)",
    },
    run: (typed) =>
      withStore(typed, async ({ raw, world }) => {
        const overview = new SemaphoreOverview(raw, world)
        const { name, json, setLimit } = typed
        if (setLimit !== undefined) {
          const limit = setLimit === 'none' ? null : wholeNumber('--set-limit', setLimit)
          await overview.setLimit(given(name), limit, orderOf(typed))
        } else if (await released(overview, typed)) return
        const found = name === undefined ? await overview.list({}) : [await overview.explain(name, {})]
        await print(json, found, formatSemaphores(found, world.clock.wallMs()))
      }),
  })
}

type ReleaseOptions = Typed<typeof release> & { readonly name?: string }

/** Whether it was asked to release by force, or for what was. */
async function released(
  overview: LockOverview | SemaphoreOverview,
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

function given(name: string | undefined): string {
  if (name === undefined) throw invalidArgument('name', name, 'a name')
  return name
}

function orderOf({ by = '', reason = '', token }: ReleaseOptions) {
  if (by === '') throw invalidArgument('--by', by, 'your name')
  if (reason === '') throw invalidArgument('--reason', reason, 'the reason')
  return { by, reason, token: wholeNumber('--token', token) }
}
