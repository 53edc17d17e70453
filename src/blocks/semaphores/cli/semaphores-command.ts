import type { Command } from 'commander'
import { wholeNumber } from '../../../cli/arguments.ts'
import { answerOf } from '../../command-context.ts'
import { addCommand } from '../../../cli/command-form.ts'
import { requiredName, orderOf, release, showOne, showOrRelease } from '../../locks/cli/locks-command.ts'
import { about, operations } from '../semaphore-operations.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { SemaphoreOverview } from '../semaphore-overview.ts'

/** `althing semaphores [NAME]` */
export function registerSemaphoresCommand(program: Command): void {
  addCommand(program, 'semaphores', {
    about,
    takes: {
      '[name]': 'show only this semaphore',
      ...release,
      '--set-limit <number>':
        "set the limit for all programs, or 'none' to undo that (needs --by and --reason)",
    },
    run: (typed) => {
      const { name, setLimit } = typed
      if (setLimit === undefined) return showOrRelease(operations, typed)
      const limit = setLimit === 'none' ? null : wholeNumber('--set-limit', setLimit)
      const order = { name: requiredName(name), limit, ...orderOf(typed) }
      return showOne(operations, typed, async (context) => {
        const overview = new SemaphoreOverview(context.store, context.world)
        if ((await overview.explain(order.name, {})).limit === undefined) {
          const unused = `semaphore "${name}" has no holder and no limit yet${await overview.suggestion(order.name)}`
          if (limit === null) throw refusal('not-found', unused)
          // Setting a limit ahead of the first holder is how an operator defines a semaphore.
          if (typed.json !== true) process.stderr.write(`althing: ${unused}\n`)
        }
        await answerOf(context, operations.limit, order)
      })
    },
  })
}
