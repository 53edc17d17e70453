// `npm run servers`: installs the programs that `CI=true npm test` drives, and with `--long` those of the long tests too. The tests install none.
import { longPrograms, missingText, programs, provide } from './servers.mjs'

const missing = await provide(process.argv.includes('--long') ? [...programs, ...longPrograms] : programs)
if (missing.length > 0) {
  process.stderr.write(`${missingText(missing)}\n`)
  process.exit(1)
}
