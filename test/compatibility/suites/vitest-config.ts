// Vitest loads this with a release's tree as its working directory.
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'
import type { Selection } from './example-tests.ts'

const { files, names = [] } = JSON.parse(readFileSync('selection.json', 'utf8')) as Selection

const here = (path: string): string => fileURLToPath(new URL(path, import.meta.url))

export default defineConfig({
  cacheDir: '.cache',
  test: {
    include: [...files],
    testNamePattern: names.map((name) => name.replaceAll(/\W/g, '.')).join('|'),
    reporters: ['default', here('reporter.ts')],
    setupFiles: [here('../../each-file.ts')],
    maxWorkers: 2,
    testTimeout: 240_000,
    hookTimeout: 240_000,
    expect: { poll: { timeout: 90_000 } },
    tags: [{ name: 'long', skip: true }],
    server: { deps: { external: [/\/dist\/.*js$/] } },
  },
})
