import type { Command } from 'commander'
import { wholeNumber } from '../../../cli/arguments.ts'
import { addCommand } from '../../../cli/command-form.ts'
import { print } from '../../../cli/output.ts'
import { withStore } from '../../../cli/target.ts'
import { textLines } from '../../../core/base/text-lines.ts'
import { given, orderOf, release, released } from '../../locks/cli/locks-command.ts'
import { agoMs, holderFacts, party } from '../../locks/format-locks.ts'
import { SemaphoreOverview } from '../semaphore-overview.ts'
import type { SemaphoreExplanation } from '../semaphore-types.ts'

/** `althing semaphores [NAME]` */
export function registerSemaphoresCommand(program: Command): void {
  addCommand(program, 'semaphores', {
    about: 'show the permits of each semaphore: who holds them, and who waits',
    takes: {
      '[name]': 'this semaphore only',
      ...release,
      '--set-limit <number>':
        "set the limit for all programs, or 'none' to undo that (needs --by and --reason)",
    },
    run: (typed) =>
      withStore(typed, async ({ raw, world }) => {
        const overview = new SemaphoreOverview(raw, world)
        const { name, json, setLimit } = typed
        if (setLimit !== undefined) {
          const limit = setLimit === 'none' ? null : wholeNumber('--set-limit', setLimit)
          await overview.setLimit(given(name), limit, orderOf(typed))
        } else if (await released(overview, typed)) return
        const found = name === undefined ? await overview.list({}) : [await overview.explain(name, {})]
        await print(json, found, formatSemaphores(found, world.clock.wallMs()))
      }),
  })
}

/** Each semaphore with its limit, its holders and those who wait, in order. */
function formatSemaphores(found: readonly SemaphoreExplanation[], nowMs: number): string {
  if (found.length === 0) return 'no semaphore is in use\n'
  return textLines(found.flatMap((each) => linesOfSemaphore(each, nowMs)))
}

function linesOfSemaphore(semaphore: SemaphoreExplanation, nowMs: number): string[] {
  const { name, limit, limitSetBy, taken, holders, waiters } = semaphore
  const by = limitSetBy === undefined ? '' : `, set by ${limitSetBy}`
  const head = `${name}: ${taken} of ${limit ?? '?'} permits in use${by}`
  const held = holders.map(
    (each) => `  holds ${each.permits}: ${party(each)}, ${holderFacts(each, nowMs).join(', ')}`,
  )
  const line = waiters.map(
    (each, i) =>
      `  ${i + 1}. waits for ${each.permits}: ${party(each)}, for ${agoMs(each.queuedAtMs, nowMs)}`,
  )
  return [head, ...held, ...line]
}
