// Backs up a store and its homes (the further stores of actors) with `pg_dump`, or with the command of `--exec`.
import { spawn, type SpawnOptions } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdtemp, rename, rm } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { errorText } from '../../../core/base/error-text.ts'
import { actorsPrefix } from '../../../core/block/actor-placement.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { type DumpCall, type DumpSource, openDumpSource } from '../../../engines/postgres/dump-source.ts'
import type { HomeAccess } from '../../../server/homes-plugin.ts'
import { withContext } from '../../../blocks/command-context.ts'
import { print } from '../../../cli/output.ts'
import { withSlowProgress } from '../../../cli/progress.ts'
import type { TargetOptions } from '../../../cli/target.ts'
import { loadHomesPlugin } from '../../load-plugins.ts'

interface Options extends TargetOptions {
  readonly file: string
  readonly exec?: string | undefined
}

interface Place {
  readonly name: string
  readonly url: string
  readonly file: string
}

/** Runs `work` on the homes and the main store, which comes last, while no data passes between them. */
type Pause = (work: (places: readonly Place[]) => Promise<void>) => Promise<void>

/** Saves each store into a new folder, which appears only once the backup is complete. */
export async function backUpStores(options: Options): Promise<void> {
  const { file, exec, json } = options
  const folder = resolve(file)
  if (file === '-' || existsSync(folder) || !existsSync(dirname(folder)))
    throw invalidArgument('file', file, 'the name of a new folder, inside an existing one')
  const plugin = await loadHomesPlugin()
  const stores: string[] = []
  await withContext(options, async (context, mainUrl) => {
    const { revision } = await context.store.range({ key: actorsPrefix })
    if (revision <= 1) process.stderr.write('althing: this store looks unused, so check its URL\n')
    const partial = await mkdtemp(`${folder}.partial-`)
    const place = (name: string, url = ''): Place => ({ name, url, file: join(partial, `${name}.dump`) })
    const pause: Pause = (work) =>
      plugin.whilePaused(context, (homes) => {
        stores.push(...homes, 'main')
        return work([...homes.map((name) => place(name, plugin.urlOf(name))), place('main', mainUrl)])
      })
    try {
      await withSlowProgress(context.world.timers, 'Saving', json !== true, () =>
        exec === undefined ? dumpPostgres(context, pause) : pause((places) => runCommand(exec, places)),
      )
      await rename(partial, folder)
    } finally {
      await rm(partial, { recursive: true, force: true })
    }
  })
  await print(json, { folder, stores }, `Saved ${stores.join(', ')} in ${folder}\n`)
}

/** Dumps each store with `pg_dump`. The pause covers only taking the snapshots, not reading them. */
async function dumpPostgres({ world }: HomeAccess, pause: Pause): Promise<void> {
  const sources = new Map<Place, DumpSource>()
  const calls = new Map<Place, DumpCall>()
  try {
    await pause(async (places) => {
      const notPostgres = places.find(({ url }) => !/^postgres(ql)?:/.test(url))
      if (notPostgres !== undefined)
        throw refusal(
          'invalid-argument',
          `the home '${notPostgres.name}' is not on PostgreSQL; pass --exec with a command that saves each store`,
        )
      await inParallel(places, async (place) => sources.set(place, await openDumpSource(world, place.url)))
      // A store may need a second dump, which goes into a file of its own.
      await lastAfterOthers(places, async (place) => {
        for (const [i, call] of (await (sources.get(place) as DumpSource).snapshot()).entries())
          calls.set(i === 0 ? place : { ...place, file: `${place.file}.tables` }, call)
      })
    })
    await inParallel([...calls], ([{ name, file }, { args, env }]) =>
      run(
        `pg_dump of '${name}'`,
        'pg_dump',
        [...args, '--no-password', '--format=custom', `--file=${file}`],
        { env },
      ),
    )
  } finally {
    await inParallel([...sources.values()], (source) => source.close())
  }
}

function runCommand(command: string, places: readonly Place[]): Promise<void> {
  return lastAfterOthers(places, ({ name, url, file }) =>
    run(`the command for '${name}'`, command, [], {
      shell: true,
      env: { STORE_NAME: name, STORE_URL: url, STORE_FILE: file },
    }),
  )
}

async function lastAfterOthers<T>(items: readonly T[], work: (item: T) => Promise<unknown>): Promise<void> {
  await inParallel(items.slice(0, -1), work)
  await inParallel(items.slice(-1), work)
}

/** Runs all at once, and waits for all even if one fails, so that nothing still runs during the clean-up. */
async function inParallel<T>(items: readonly T[], work: (item: T) => Promise<unknown>): Promise<void> {
  const running = items.map(work)
  await Promise.allSettled(running)
  await Promise.all(running)
}

async function run(
  title: string,
  program: string,
  args: readonly string[],
  { shell, env }: SpawnOptions,
): Promise<void> {
  const child = spawn(program, args, { shell, env: { ...process.env, ...env }, stdio: ['ignore', 2, 2] })
  const [code, signal] = await once(child, 'close').catch((error: unknown) => {
    throw refusal('not-found', `${title} could not start: ${errorText(error)}. Check that it is on the PATH`)
  })
  if (code !== 0)
    throw refusal(
      'unavailable',
      `${title} ended with ${String(signal ?? `exit code ${code}`)}, so no backup was saved`,
    )
}
