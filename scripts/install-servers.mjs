// `npm run servers`: installs the programs that `CI=true npm test` and the long tests drive. The tests install none.
import { missingText, programs, provide } from './servers.mjs'

const missing = await provide(programs)
if (missing.length > 0) {
  process.stderr.write(`${missingText(missing)}\n`)
  process.exit(1)
}
