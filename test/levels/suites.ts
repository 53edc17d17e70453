// Which test file belongs to which suite and level.
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { globSync } from 'tinyglobby'
import { type Level, levels } from './level.ts'
import { longFiles } from './long-files.ts'
import { quickFiles } from './quick-files.ts'

/** The test files that match these patterns, as paths from the root of the checkout. */
export function testFiles(patterns: readonly string[]): string[] {
  const cwd = fileURLToPath(new URL('../..', import.meta.url))
  return globSync(patterns, { cwd, ignore: ['**/node_modules'] })
    .filter((file) => file.endsWith('.test.ts'))
    .toSorted()
}

const suiteFolders = ['conformance', 'recipes', 'simulation', 'processes', 'installed', 'browser'] as const

export type Suite = 'static' | 'unit' | 'unit-isolated' | (typeof suiteFolders)[number]

/** These only read the sources and the docs. They run with the static checks, before the build. */
const statics = new Set(
  testFiles([
    'test/{architecture,documented-links,errors,exports,mutations,translations}.test.ts',
    'test/levels/levels.test.ts',
  ]),
)

/** Unit tests share their workers. These cannot: they mock a module, change or count on a global, or measure the heap. */
const isolated = new Set([
  'src/programs/command/typed-input.test.ts',
  'src/blocks/actors/actor-garbage.test.ts',
  'src/core/base/transient.test.ts',
  'src/blocks/telemetry/server/kept-memory.test.ts',
  'src/blocks/telemetry/server/traces/traced-blocks.test.ts',
  'src/blocks/telemetry/peer-reports.test.ts',
  'src/blocks/telemetry/tracing/head-sampler.test.ts',
  'src/blocks/telemetry/tracing/open-telemetry.test.ts',
  'src/blocks/resilience/policy.test.ts',
  'src/programs/testing/workflows/determinism.test.ts',
  'test/chat-model/chat-model.test.ts',
  'test/fuzz.test.ts',
  'test/seams/failure-rule.test.ts',
  'test/seams/fake-timers.test.ts',
  'test/seams/warnings.test.ts',
])

const all = testFiles(['{apps,bench,console,docs,scripts,src,test}/**/*.test.ts'])
const quick = new Set(testFiles(quickFiles))
const long = new Set(testFiles(longFiles))

/** `npm run test:levels` writes these lists from measured times. */
const listed = (name: string): readonly string[] =>
  readFileSync(new URL(name, import.meta.url), 'utf8').match(/\S+/g) ?? []

/** Unit tests that `npm test` has no time for. These are paths and not patterns, so that none covers a new file. */
export const slowFiles = new Set(listed('slow-files.txt'))

/** Files that take long, the longest first. */
export const firstFiles = listed('first-files.txt')

function suiteOf(file: string): Suite {
  if (file.endsWith('.processes.test.ts')) return 'processes'
  if (statics.has(file)) return 'static'
  if (isolated.has(file)) return 'unit-isolated'
  return suiteFolders.find((folder) => file.startsWith(`test/${folder}/`)) ?? 'unit'
}

/** The first level that runs the file. */
export function levelOfFile(file: string): Level {
  if (quick.has(file) || statics.has(file)) return 'quick'
  if (long.has(file)) return 'long'
  return suiteOf(file).startsWith('unit') && !slowFiles.has(file) ? 'quick' : 'ci'
}

/** The files of a suite that run at this level. */
export function filesOf(suite: Suite, level: Level): string[] {
  return all.filter(
    (file) => suiteOf(file) === suite && levels.indexOf(levelOfFile(file)) <= levels.indexOf(level),
  )
}
