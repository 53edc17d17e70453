import { emptyProgram, runProcess } from './frame.ts'
import { registerDelCommand } from './store/del-command.ts'
import { registerGetCommand } from './store/get-command.ts'
import { registerPutCommand } from './store/put-command.ts'

/** The fast entry of `get`, `put` and `del`, for scripts. `scripts/build/key-commands.mjs` bundles it separately. */
export function runKeyCommand(): Promise<void> {
  return runProcess((args, asJson) => {
    const program = emptyProgram(asJson)
    for (const register of [registerGetCommand, registerPutCommand, registerDelCommand]) register(program)
    return program.parseAsync(args, { from: 'user' })
  })
}
