// The checks that only read, the quickest first. `npm run verify` runs all of them; `npm test` runs them before any test.
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { writeDeclarations } from '../build/declarations.mjs'
import { capture } from '../run.mjs'
import { inTree } from '../tree.mjs'

const bin = (name) => inTree('node_modules', '.bin', name)
/** By its path: two packages have a program of this name. */
const tsc = inTree('node_modules/typescript/bin/tsc')

/** Biome would make a folder in the user's home. */
const ownCache = { ...process.env, XDG_CACHE_HOME: inTree('.cache') }

export const checks = [
  {
    name: 'format',
    hint: 'npm run fix',
    run: () => capture(bin('biome'), ['format', '.'], { env: ownCache }),
  },
  {
    name: 'types',
    hint: 'npx tsc --noEmit -p .',
    // What runs in the browser has projects of its own. They check most sources again, which doubles the time.
    run: () => checkTypes(['.', 'console', 'scripts/check/tsconfig.dom.json']),
    runQuickly: () => checkTypes(['.']),
  },
  {
    name: 'lint',
    hint: 'npm run fix mends some of it',
    run: () => capture(bin('oxlint'), ['--type-aware', '--deny-warnings']),
    // The rules that need types take ten times as long as all others.
    runQuickly: () => capture(bin('oxlint'), ['--deny-warnings']),
  },
  {
    name: 'architecture',
    hint: 'the messages say what to write instead',
    run: () => capture(bin('vitest'), ['run', '--project=static', '--maxWorkers=2', '--reporter=dot']),
  },
  { name: 'package', hint: 'exports and files of package.json', run: checkPackage, needsBuild: true },
]

async function checkTypes(projects) {
  const all = { code: 0, output: '' }
  for (const [i, project] of projects.entries()) {
    const cache = ['--incremental', '--tsBuildInfoFile', inTree(`.cache/types-${i}.tsbuildinfo`)]
    const { code, output } = await capture(process.execPath, [tsc, '--noEmit', '-p', project, ...cache])
    all.output += output
    all.code ||= code
  }
  return all
}

/** Packs as for publication, and judges the archive as its users' resolvers will see it. Needs a build. */
async function checkPackage() {
  await writeDeclarations()
  const folder = mkdtempSync(path.join(tmpdir(), 'althing-pack-'))
  try {
    const packed = await capture('npm', [
      'pack',
      '--ignore-scripts',
      '--silent',
      '--pack-destination',
      folder,
    ])
    if (packed.code !== 0) return packed
    const archive = path.join(folder, readdirSync(folder)[0])
    return await capture(bin('publint'), ['run', archive, '--strict'])
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
