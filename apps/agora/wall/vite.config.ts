import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vite'

const fromHere = (path: string) => fileURLToPath(new URL(path, import.meta.url))

/** The wall's page is plain files in `dist/wall`, with its chart library inside. */
export default defineConfig({
  root: fromHere('.'),
  build: {
    outDir: fromHere('../../../dist/wall'),
    emptyOutDir: true,
    target: 'es2023',
    // Browsers that know `light-dark()`.
    cssTarget: ['chrome123', 'firefox120', 'safari17.5'],
    modulePreload: { polyfill: false },
    assetsInlineLimit: 0,
    license: { fileName: 'licenses.txt' },
  },
})
