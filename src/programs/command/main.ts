#!/usr/bin/env node
import { runProcess } from './frame.ts'
import { createProgram, withOverview } from './program.ts'

await runProcess(async (args, asJson) => {
  const program = await createProgram({ asJson, called: args[0] })
  await program.parseAsync(withOverview(program, args), { from: 'user' })
})
