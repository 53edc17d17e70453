// Bundles `althing get`, `put` and `del` into one small file, and writes the command's entry, which chooses that file.
// The file shares no code with the chunks. For a store that is not a plain cluster it calls the package's `open()`.
import { readFileSync, writeFileSync } from 'node:fs'
import { build } from 'rolldown'
import { inTree } from '../tree.mjs'

const { version } = JSON.parse(readFileSync(inTree('package.json'), 'utf8'))

/** The only deferred imports of our own modules that these commands can reach. */
const followed = /\/(cluster-store|open-node|owner-client|presence)\.ts$/

/** Each takes a millisecond or more to load, and most calls need none. */
const rarelyUsed = /require\(("node:(?:child_process|crypto|fs\/promises|os|process|readline|tty)")\)/g

const helpers = `
const onFirstUse = (name) => new Proxy({}, { get: (_, key) => require(name)[key] });
const asDefault = (module) => new Proxy({}, { get: (_, key) => key === 'default' ? module : module[key] });`

const alone = {
  name: 'alone',
  resolveId(id, importer, { kind }) {
    if (id === './althing.ts') return { id: '../src/index.cjs', external: true }
    const isLeftOut = kind === 'dynamic-import' && id.startsWith('.') && !followed.test(id)
    return isLeftOut ? { id: `unreachable:${id}`, external: true } : null
  },
  // Resolving the package's own name would start the loader of ES modules.
  load: { filter: { id: /world.version\.ts$/ }, handler: () => `export const version = '${version}'` },
  transform: {
    filter: { code: 'createRequire', id: { exclude: /node_modules/ } },
    handler: (code) => code.replaceAll('createRequire(import.meta.url)', 'require'),
  },
  renderChunk(code) {
    const [left] = /(?<=")unreachable:[^"]*/.exec(code) ?? []
    if (left !== undefined) throw new Error(`the key commands now import ${left}: add it to \`followed\``)
    const lazy = code
      .replaceAll(rarelyUsed, 'onFirstUse($1)')
      .replaceAll(/__toESM\((node_\w+|onFirstUse\(.*?\)), 1\)/g, 'asDefault($1)')
    return `${helpers}\n${lazy}`
  },
}

/** `whole`: the chunk that holds all commands. */
export async function bundleCommand(whole) {
  const file = inTree('dist/chunks/key-commands.cjs')
  await build({
    input: inTree('src/programs/command/key-commands.ts'),
    platform: 'node',
    // Loading msgpackr's native decoder takes longer than it can save in one request.
    resolve: { alias: { msgpackr: inTree('node_modules/msgpackr/index.js') } },
    plugins: [alone],
    treeshake: { moduleSideEffects: false, manualPureFunctions: ['externalEngine'] },
    output: {
      file,
      format: 'cjs',
      codeSplitting: false,
      // Code from V8's cache cannot call `import()`.
      dynamicImportInCjs: false,
      minify: true,
      comments: false,
    },
  })
  // V8 keeps ASCII at one byte a character, which halves what each start must copy.
  const escaped = (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`
  const code = readFileSync(file, 'utf8').replaceAll(/[\u0080-\uffff]/g, escaped)
  writeFileSync(file, `(function (exports, require, __filename) {${code}\n})`)
  const entry = readFileSync(inTree('scripts/build/command-entry.cjs'), 'utf8').replace(
    'WHOLE_COMMAND',
    whole,
  )
  writeFileSync(inTree('dist/src/cli/main.cjs'), entry, { mode: 0o755 })
}
