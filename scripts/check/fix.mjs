// `npm run fix`: writes what a tool can mend by itself: the format, the mendable findings of the linter, and what pages take from the code.
import { readFileSync, writeFileSync } from 'node:fs'
import { exportsTable, typesTable } from '../entry-points.mjs'
import { writePages } from '../docs/pages.mjs'
import { show } from '../run.mjs'
import { inTree } from '../tree.mjs'
import { copyVersion } from '../release/version.mjs'

copyVersion()
const manifest = {
  ...JSON.parse(readFileSync(inTree('package.json'), 'utf8')),
  typesVersions: typesTable(),
  exports: exportsTable(),
}
writeFileSync(inTree('package.json'), `${JSON.stringify(manifest, null, 2)}\n`)

const bin = (name) => inTree('node_modules', '.bin', name)
const lint = await show(bin('oxlint'), ['--type-aware', '--fix'])
const format = await show(bin('biome'), ['format', '--write', '.'])
const pages = await writePages()
process.exit(lint === 0 && format === 0 && pages === 0 ? 0 : 1)
