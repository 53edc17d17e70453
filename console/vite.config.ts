import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vite'
import { operationPlaces } from '../src/programs/http/operation-places.ts'
import { labAliases } from '../src/testing/lab/browser/aliases.ts'
import { runbookPage } from './runbook-page.ts'

const fromHere = (path: string) => fileURLToPath(new URL(path, import.meta.url))

/** The console is plain files, served under any path from `dist/console`. Nothing in it comes from another host. */
export default defineConfig({
  root: fromHere('.'),
  base: './',
  plugins: [labAliases(), runbookPage()],
  define: { 'import.meta.env.OPERATIONS': JSON.stringify(await operationPlaces()) },
  oxc: { jsx: { runtime: 'automatic', importSource: 'preact' } },
  build: {
    outDir: fromHere('../dist/console'),
    emptyOutDir: true,
    target: 'es2023',
    license: { fileName: 'licenses.txt' },
    modulePreload: { polyfill: false },
    assetsInlineLimit: 0,
  },
})
