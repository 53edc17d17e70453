import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'
import { defineConfig, type Plugin } from 'vite'
import { labAliases } from '../../src/testing/lab/browser/aliases.ts'

const fromHere = (path: string) => fileURLToPath(new URL(path, import.meta.url))

const icon: Plugin = {
  name: 'icon',
  generateBundle() {
    this.emitFile({
      type: 'asset',
      fileName: 'icon.svg',
      source: readFileSync(fromHere('../public/icon.svg')),
    })
  },
}

/** Many hosts of plain files compress nothing. So the script is stored compressed, and the browser unpacks it. */
const packed: Plugin = {
  name: 'packed',
  enforce: 'post',
  generateBundle(_, files) {
    const script = files['lab.js']
    if (script?.type !== 'chunk') throw new Error('the build made no lab.js')
    const unpack = readFileSync(fromHere('unpack.js'), 'utf8')
    script.code = `${unpack}\nunpack('${gzipSync(script.code, { level: 9 }).toString('base64')}')\n`
  },
}

/** The lab as a folder of its own. It has one classic script, because browsers load no modules from `file://`. */
export default defineConfig({
  root: fromHere('.'),
  plugins: [labAliases(), icon, packed],
  oxc: { jsx: { runtime: 'automatic', importSource: 'preact' } },
  build: {
    outDir: fromHere('../../dist/lab'),
    emptyOutDir: true,
    target: 'es2023',
    license: { fileName: 'licenses.txt' },
    lib: {
      entry: fromHere('../src/lab-main.tsx'),
      formats: ['iife'],
      name: 'lab',
      fileName: () => 'lab.js',
      cssFileName: 'lab',
    },
  },
})
