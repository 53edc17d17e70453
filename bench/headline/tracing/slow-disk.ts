// Loaded into a node before its own code: writes to its files take as many milliseconds longer as the file `SLOW_DISK` says.
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

type Call = (...args: unknown[]) => void

const file = process.env['SLOW_DISK'] ?? ''

for (const name of ['write', 'writev'] as const) {
  const real = fs[name] as unknown as Call
  const slow: Call = (...args) => {
    const delayMs = Number(fs.readFileSync(file, 'utf8'))
    if (delayMs > 0) setTimeout(() => real(...args), delayMs)
    else real(...args)
  }
  Object.assign(fs, { [name]: slow })
}
syncBuiltinESMExports()
