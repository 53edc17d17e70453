// `npm run promises [-- --pages]`: every guarantee, limit and figure of the docs in one table, with what shows it and its
// result in the last `npm test`. See `test/promises/`.
import { prepareOrExit } from './prepare.mjs'
import { show } from './run.mjs'

await prepareOrExit()
process.exit(await show(process.execPath, ['dist/test/promises/main.js', ...process.argv.slice(2)]))
