#!/usr/bin/env node
import { endQuietlyWithReader } from './output.ts'
import { createProgram, withOverview } from './program.ts'
import { reportFailure } from './report.ts'

const asJson = process.argv.includes('--json')

// Loading the native decoder takes longer than it can save in one request.
if (['get', 'put', 'del'].includes(process.argv[2] ?? ''))
  process.env['MSGPACKR_NATIVE_ACCELERATION_DISABLED'] = 'true'

endQuietlyWithReader()
try {
  const program = await createProgram({ asJson, called: process.argv[2] })
  await program.parseAsync(withOverview(program, process.argv.slice(2)), { from: 'user' })
} catch (error) {
  process.exitCode = reportFailure(error, asJson)
}
