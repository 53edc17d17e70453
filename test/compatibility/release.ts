import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

interface Manifest {
  readonly version: string
  readonly bin: { readonly althing: string }
  readonly exports: Readonly<Record<string, { readonly types?: string; readonly default?: string }>>
}

const manifestOf = (checkout: string): Manifest =>
  JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')) as Manifest

/** The declaration file of each import path, such as `'althing/ids': 'ids/index.d.ts'`. */
export function importPathsOf(checkout: string): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(manifestOf(checkout).exports).flatMap(([path, { types }]) =>
      types === undefined ? [] : [[`althing${path.slice(1)}`, types.replace('./dist/src/', '')]],
    ),
  )
}

export type Release = Awaited<ReturnType<typeof loadRelease>>

/** The public entry points of a built checkout. The recorder writes through these only, never through today's code. */
export async function loadRelease(checkout: string) {
  const { bin, exports, version } = manifestOf(checkout)
  const load = async <Module>(path: string): Promise<Module> =>
    (await import(pathToFileURL(join(checkout, exports[path]?.default ?? path)).href)) as Module
  return {
    name: execFileSync('git', ['rev-parse', 'HEAD'], { cwd: checkout, encoding: 'utf8' }).slice(0, 8),
    checkout,
    version,
    command: join(checkout, bin.althing),
    main: await load<typeof import('althing')>('.'),
    loadAi: () => load<typeof import('althing/ai')>('./ai'),
    loadLangGraph: () => load<typeof import('althing/langgraph')>('./langgraph'),
    bullmq: await load<typeof import('althing/bullmq')>('./bullmq'),
    coordination: await load<typeof import('althing/coordination')>('./coordination'),
    engines: await load<typeof import('althing/engines')>('./engines'),
    fastify: await load<typeof import('althing/fastify')>('./fastify'),
    files: await load<typeof import('althing/files')>('./files'),
    messaging: await load<typeof import('althing/messaging')>('./messaging'),
    simulator: await load<typeof import('althing/testing/world')>('./testing/world'),
    transactions: await load<typeof import('althing/transactions')>('./transactions'),
    world: await load<typeof import('althing/world')>('./world'),
  }
}
