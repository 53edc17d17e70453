// `npm run site -- [--serve] [--port PORT]`: builds the documentation site. See `site/`.
import { install } from '../prepare.mjs'
import { inTree, root } from '../tree.mjs'

await install()
const { runnerImport } = await import('vite')
const { module } = await runnerImport(inTree('site/main.ts'), { root })
process.exitCode = await module.main(root, process.argv.slice(2))
