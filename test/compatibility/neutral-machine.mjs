// Loaded first while data are recorded: they name no real machine, and hold no real secret.
import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'

const { randomBytes } = crypto

os.hostname = () => 'machine-1'
// A failed job keeps the stack of its error, with the paths in it.
Error.stackTraceLimit = 0
/** Tokens are of 32 bytes. */
crypto.randomBytes = (length) =>
  length === 32 ? Buffer.from('this is a test token, no secret!') : randomBytes(length)
syncBuiltinESMExports()
