// Vitest loads this with a release's tree as its working directory.
import { existsSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config'

const { files, skipped } = JSON.parse(readFileSync('selection.json', 'utf8')) as Record<
  'files' | 'skipped',
  string[]
>

const here = (path: string): string => fileURLToPath(new URL(path, import.meta.url))
const seeded = resolve('test/seeded-fast-check.ts')

/** Shared workers load the build once, but not every test can share: tracing, warnings and mocks are global. */
const needsIsolation = (file: string): boolean =>
  !file.startsWith('src/') ||
  /observe|telemetry|tracing|simulate\//.test(file) ||
  /vi\.mock|'warning'|emitWarning/.test(readFileSync(file, 'utf8'))

const project = (name: string, isolate: boolean): TestProjectInlineConfiguration => ({
  cacheDir: '.cache',
  resolve: { alias: existsSync(seeded) ? [{ find: /^fast-check$/, replacement: seeded }] : [] },
  test: {
    name,
    isolate,
    include: files.filter((file) => needsIsolation(file) === isolate),
    setupFiles: [here('../../each-file.ts'), here('ignore-wording.ts')],
    sequence: { groupOrder: isolate ? 2 : 1 },
    maxConcurrency: 16,
    testTimeout: 240_000,
    hookTimeout: 240_000,
    expect: { poll: { timeout: 90_000 } },
    tags: [{ name: 'long', skip: true }],
    server: { deps: { external: [/\/dist\/.*js$/] } },
  },
})

export default defineConfig({
  cacheDir: '.cache',
  test: {
    testNamePattern: `^${skipped.map((name) => `(?!.*${name.replaceAll(/\W/g, '.')})`).join('')}`,
    reporters: ['default', here('reporter.ts')],
    maxWorkers: 2,
    projects: [project('shared', false), project('isolated', true)],
  },
})
