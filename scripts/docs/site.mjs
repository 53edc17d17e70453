// `npm run site -- [--serve] [--port PORT]`: builds the documentation site. See `site/`.
import { install } from '../prepare.mjs'

await install()
const { main } = await import('../../site/main.ts')
process.exitCode = await main(process.argv.slice(2))
