import { Console } from 'node:console'
import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { errorText } from '../../../core/base/error-text.ts'
import { version } from '../../../core/base/version.ts'
import { type DryReplay, type DryStart, dryStartKey } from '../../../core/block/dry-start.ts'
import { isTooOld } from '../../../core/block/older-processes.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'

export interface Application {
  readonly definitions: Map<string, DryReplay>
  /** What it passed to its first `open`, if that was a URL. */
  url?: string | undefined
  /** False if the module still awaits something. */
  isLoaded: boolean
}

/** How long after its last definition an application counts as started: once its module has loaded, and while that waits. */
const quietMs = { loaded: 300, waiting: 3_000 }
const loadMs = 60_000

/** Runs the module in this process, which must exit afterwards. Its clients never reach a store. */
export async function loadDefinitions(world: World, module: string): Promise<Application> {
  const file = resolve(module)
  if (!existsSync(file)) throw invalidArgument('module', module, 'a file that defines your workflows')
  assertDryStarts(file)
  const application: Application = { definitions: new Map(), isLoaded: false }
  const now = (): number => world.clock.monotonicMs()
  const startMs = now()
  let heardMs: number | undefined
  Reflect.set(globalThis, dryStartKey, {
    opened(url) {
      if (heardMs === undefined) application.url = url
      heardMs = now()
    },
    defined(name, replay) {
      application.definitions.set(name, replay)
      heardMs = now()
    },
  } satisfies DryStart)
  // Its server must not take the port of the running release, nor its output mix with the report.
  process.env['PORT'] = '0'
  globalThis.console = new Console(process.stderr)
  // Its calls with a time limit fail.
  process.on('unhandledRejection', () => {})
  let failure: { readonly error: unknown } | undefined
  import(pathToFileURL(file).href).then(
    () => (application.isLoaded = true),
    (error: unknown) => (failure = { error }),
  )
  for (;;) {
    await pause(world, 50)
    if (failure) throw refusal('failed', `could not load ${module}: ${errorText(failure.error)}`)
    const isDone = application.isLoaded && application.definitions.size > 0
    const endMs =
      heardMs === undefined && !application.isLoaded
        ? startMs + loadMs
        : (heardMs ?? startMs) + (isDone ? quietMs.loaded : quietMs.waiting)
    if (now() >= endMs) break
  }
  // Its shutdown would wait for the store.
  for (const signal of ['SIGINT', 'SIGTERM']) process.removeAllListeners(signal)
  return application
}

/** An outdated Althing might connect to its store, and take work. */
function assertDryStarts(file: string): void {
  let used: string
  try {
    used = (createRequire(file)('althing/package.json') as { version: string }).version
  } catch {
    return
  }
  if (isTooOld(used))
    throw refusal(
      'incompatible-peer',
      `the application has Althing ${used}, which is too old for the check of Althing ${version}; upgrade the application`,
    )
}
