// `npm run build`: the sources to `dist/`, the console to `dist/console`, the lab to `dist/lab`, Agora's wall to `dist/wall`, and the files that are not TypeScript beside them.
import { chmodSync, copyFileSync, existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { install } from '../prepare.mjs'
import { capture } from '../run.mjs'
import { buildStamp, filesBelow, inTree } from '../tree.mjs'

const compiledFolders = ['src', 'apps', 'bench', 'test']
const emitted = ['.js', '.js.map', '.d.ts']
const neverCopied = /\.(ts|tsx|mts|md)$|(^|\/)tsconfig\.json$|(^|\/)testdata\//

async function run(title, script, args = []) {
  const { code, output } = await capture(process.execPath, [inTree(script), ...args])
  if (code === 0) return
  process.stderr.write(`${title} failed:\n${output}`)
  process.exit(1)
}

/** Removes what an earlier build made of sources that are gone. */
function prune() {
  for (const folder of compiledFolders) {
    for (const file of filesBelow(`dist/${folder}`)) {
      const ending = emitted.find((each) => file.endsWith(each))
      const source = file.slice('dist/'.length)
      const exists =
        ending === undefined
          ? existsSync(inTree(source))
          : existsSync(inTree(`${source.slice(0, -ending.length)}.ts`)) || existsSync(inTree(source))
      if (!exists) rmSync(inTree(file))
    }
  }
}

function copyAssets() {
  for (const file of compiledFolders.flatMap(filesBelow)) {
    if (neverCopied.test(file)) continue
    const to = inTree('dist', file)
    mkdirSync(path.dirname(to), { recursive: true })
    copyFileSync(inTree(file), to)
  }
}

async function buildModules() {
  await run('Compiling', 'node_modules/typescript/bin/tsc', ['-p', 'tsconfig.build.json'])
  prune()
  copyAssets()
  await run('Bundling', 'scripts/build/bundle.mjs')
  await run('Adding ES modules', 'scripts/build/module-twins.mjs')
}

async function buildPage(folder) {
  const options = ['--config', `${folder}/vite.config.ts`, '--logLevel', 'warn']
  await run(`Building ${folder}`, 'node_modules/vite/bin/vite.js', ['build', ...options])
}

if (!existsSync(inTree('node_modules'))) await install()
const startedMs = new Date()
await Promise.all([
  buildModules(),
  buildPage('console'),
  buildPage('console/lab'),
  buildPage('apps/agora/wall'),
])
chmodSync(inTree('dist', 'src', 'cli', 'main.js'), 0o755)
writeFileSync(buildStamp, `${startedMs.toISOString()}\n`)
