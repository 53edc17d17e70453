import type { Command } from 'commander'
import { withContext } from '../../command-context.ts'
import { addCommand } from '../../../cli/command-form.ts'
import { print } from '../../../cli/output.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { adoptLog } from '../log-owner.ts'

/** Adds `althing topics adopt`, which makes this store the owner of a log that another copy of it has used. */
export function registerAdoptCommand(topics: Command): void {
  addCommand(topics, 'adopt', {
    about: 'after a restore or a move, let this store use the log in $ALTHING_LOG_URL',
    takes: {},
    run: (options) =>
      withContext(options, async ({ store, openLog }) => {
        const log = await openLog?.()
        await log?.close()
        if (log?.place === undefined)
          throw refusal('invalid-argument', "set ALTHING_LOG_URL to your application's log")
        await adoptLog(store, log.place)
        await print(options.json, { adopted: true }, `this store now uses the log at ${log.place}\n`)
      }),
  })
}
