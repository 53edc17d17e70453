// `npm run releases [-- OPTIONS]`: builds when needed, then runs the newest release's examples. See `npm run releases -- --help`.
import { prepareOrExit } from '../prepare.mjs'
import { show } from '../run.mjs'

await prepareOrExit()
process.exit(
  await show(process.execPath, ['dist/test/compatibility/suites/main.js', ...process.argv.slice(2)]),
)
