import { fileURLToPath } from 'node:url'
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config'
import { entryPoints } from './scripts/entry-points.mjs'
import { fastModules } from './scripts/test/fast-modules.mjs'
import { level, testTimeoutMs, waitTimeoutMs } from './test/levels/level.ts'
import { sharedPool } from './test/levels/shared-pool.ts'
import { SlowFirst } from './test/levels/slow-first.ts'
import { filesOf, type Suite } from './test/levels/suites.ts'

const fromRoot = (path: string) => fileURLToPath(new URL(path, import.meta.url))

/** The package's own name leads to the sources, so that code which uses only its exports is tested without a build. */
const alias = [
  ...entryPoints.map(({ name, folder }) => ({
    find: new RegExp(`^${name}$`),
    replacement: fromRoot(`./${folder}/index.ts`),
  })),
  { find: /^fast-check$/, replacement: fromRoot('./test/seeded-fast-check.ts') },
]

/** Set by `test:block`. Vitest would spend seconds on the other projects, and on matching their files. */
const only = process.env['ALTHING_TEST_PATH'] ?? ''

type Project = TestProjectInlineConfiguration

function ofBuild(name: Suite, options: Project['test'] = {}): Project {
  return {
    test: {
      name,
      include: filesOf(name, level).filter((file) => file.startsWith(only)),
      environment: 'node',
      pool: 'forks',
      setupFiles: 'test/each-file.ts',
      testTimeout: testTimeoutMs,
      hookTimeout: testTimeoutMs,
      expect: { poll: { timeout: waitTimeoutMs } },
      tags: [{ name: 'long', description: 'Runs only in the long tests.', skip: level !== 'long' }],
      // Node.js loads the build itself, as it does for users.
      server: { deps: { external: [/\/dist\/.*\.js$/] } },
      fsModuleCache: true,
      fsModuleCachePath: fromRoot('./.cache/test-modules'),
      ...options,
    },
  }
}

function ofSources(name: Suite, options: Project['test'] = {}): Project {
  return { ...ofBuild(name, options), resolve: { alias }, plugins: [fastModules(fromRoot('./src/'))] }
}

/**
 * Simulations make many short-lived objects, so a larger young generation saves processor time. Left to itself, V8 sizes it by
 * the clock, and tests that count promoted bytes would depend on the machine's load.
 */
const fixedYoungGeneration = ['--min-semi-space-size=64', '--max-semi-space-size=64']

/** A shared worker imports and compiles each module once, not once for each file. */
const shared = {
  isolate: false,
  pool: sharedPool,
  execArgv: fixedYoungGeneration,
}

export default defineConfig({
  test: {
    sequence: { sequencer: SlowFirst },
    // Vitest keeps the lock file's hash here. Elsewhere it stays stale after an install, and every start wipes the cache.
    fsModuleCachePath: fromRoot('./.cache/test-modules'),
    projects: [
      ofSources('static', shared),
      ofSources('unit', shared),
      ofSources('unit-isolated', { execArgv: fixedYoungGeneration }),
      ofSources('simulation', shared),
      // The tests of these two mostly wait: for leases to end, and for connections to come back.
      // They share one thread, so more of them at once would starve each other on a busy machine.
      ofSources('conformance', { ...shared, maxConcurrency: 8 }),
      ofSources('recipes', { maxConcurrency: 8 }),
      ofBuild('processes'),
      ofBuild('installed', { globalSetup: 'test/installed/pack-once.ts' }),
      ofBuild('browser'),
    ].filter(({ test }) => only === '' || test?.name === 'unit' || test?.name === 'unit-isolated'),
  },
})
