// `node test/compatibility/record.mjs [FOLDER]`: stores what this release writes, offers and answers, or the one whose built
// checkout is in FOLDER. `npm run release` runs it. The recording is named for the commit, and needs all test servers.
// A second run adds only the samples that are missing. `FOLDER --unreleased` stores only a folder, PostgreSQL, Redis and moved stores,
// for formats that are new since the last release. `FOLDER --setting VALUE` stores the same for one `compatibility` of release 0.7.
import { spawnSync } from 'node:child_process'
import { resolve } from 'node:path'
import { build } from '../../scripts/prepare.mjs'
import { inTree } from '../../scripts/tree.mjs'

await build()
const release = resolve(process.argv[2] ?? inTree())
const recorder = process.argv[3] === '--setting' ? 'record-settings.js' : 'record.js'
const script = inTree('dist', 'test', 'compatibility', recorder)
const machine = inTree('test', 'compatibility', 'neutral-machine.mjs')
const { status } = spawnSync(process.execPath, [script, release, ...process.argv.slice(3)], {
  cwd: inTree(),
  stdio: 'inherit',
  env: { ...process.env, NODE_OPTIONS: `--import ${machine}`, TZ: 'UTC' },
})
process.exit(status ?? 1)
