// `npm run test:block -- BLOCK_OR_PATH [--watch]`: unit tests on the sources, without a build. Further arguments go to vitest.
import { existsSync, readdirSync } from 'node:fs'
import { relative, sep } from 'node:path'
import { install } from '../prepare.mjs'
import { show } from '../run.mjs'
import { inTree } from '../tree.mjs'

const [name = '', ...rest] = process.argv.slice(2)
const blocks = readdirSync(inTree('src/blocks')).filter((each) => !each.includes('.'))
const target = blocks.includes(name) ? `src/blocks/${name}/` : name
if (name === '' || !existsSync(target)) {
  process.stderr.write(
    `${JSON.stringify(name)} is no block, folder or file. The blocks are: ${blocks.join(', ')}\n`,
  )
  process.exit(2)
}
await install()
process.env.ALTHING_TEST_PATH = relative(inTree(), target).replaceAll(sep, '/')
const vitest = [inTree('node_modules/vitest/vitest.mjs'), rest.includes('--watch') ? 'watch' : 'run']
process.exit(
  await show(process.execPath, [...vitest, '--project=unit', '--project=unit-isolated', target, ...rest]),
)
