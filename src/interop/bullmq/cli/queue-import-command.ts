import type { Command } from 'commander'
import { textLines } from '../../../core/base/text-lines.ts'
import { importQueue, type QueueImportReport } from '../queue-import.ts'
import { addCommand } from '../../../cli/command-form.ts'
import { print } from '../../../cli/output.ts'
import { countingProgress } from '../../../cli/progress.ts'
import { withStore } from '../../../blocks/command-store.ts'

/** Adds the command `althing queues import REDIS QUEUE`, which moves a BullMQ queue's jobs to Althing. */
export function registerQueueImportCommand(queues: Command): void {
  addCommand(queues, 'import', {
    about:
      'move the jobs that have not started from a BullMQ queue to Althing; if it is interrupted, run it again',
    takes: {
      '<redis>': 'URL of the Redis server, such as redis://HOST:PORT',
      '<queue>': 'name of the queue in BullMQ',
      '--to <queue>': 'name of the Althing queue (default: the same as in BullMQ)',
      '--prefix <prefix>': ['the key prefix that BullMQ uses', 'bull'],
      '--dry-run': 'change nothing, and show what would be moved',
    },
    run: ({ redis, queue, to, prefix, dryRun, ...target }) =>
      withStore(
        target,
        async (althing) => {
          const progress = countingProgress('Moving', target.json !== true, String)
          const progressed = (jobs: number): void => progress.show(jobs)
          const options = { from: redis, queue, to, prefix, dryRun, progressed }
          const report = await importQueue(althing, options).finally(() => progress.end())
          await print(target.json, report, formatReport(report, dryRun === true))
        },
        { view: 'open' },
      ),
  })
}

function formatReport({ moved, left }: QueueImportReport, isDryRun: boolean): string {
  const total = moved.waiting + moved.prioritized + moved.delayed
  const kinds = `${moved.waiting} waiting, ${moved.prioritized} prioritized, ${moved.delayed} delayed`
  const leftBehind = Object.entries({
    active: left.active,
    completed: left.completed,
    failed: left.failed,
    'waiting for a flow or a scheduler': left.tied,
    'too large, or with an id that is too long': left.unfit,
  }).flatMap(([what, count]) => (count === 0 ? [] : [`${count} ${what}`]))
  const lines = [`${isDryRun ? 'would move' : 'moved'} ${total} jobs: ${kinds}`]
  if (leftBehind.length > 0) lines.push(`still in BullMQ: ${leftBehind.join(', ')}`)
  if (left.schedulers > 0)
    lines.push(`${left.schedulers} schedulers: recreate them with upsertJobScheduler()`)
  return textLines(lines)
}
