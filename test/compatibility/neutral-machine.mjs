// Loaded first while data are recorded: they name no real machine, and hold no real secret.
import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'

const { randomFillSync } = crypto

os.hostname = () => 'machine-1'
// A failed job keeps the stack of its error, with the paths in it.
Error.stackTraceLimit = 0

// A token's secret has 32 bytes. `NodeRandom` copies so few from a block that it fills in advance.
const tokenSecret = Buffer.from('this is a test token, no secret!')
crypto.randomFillSync = (block, ...range) => {
  block.copy = (target, ...rest) =>
    target.length === tokenSecret.length
      ? tokenSecret.copy(target)
      : Buffer.prototype.copy.call(block, target, ...rest)
  return randomFillSync(block, ...range)
}
syncBuiltinESMExports()
