import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { commandLine, nameWhenSlow } from '../../../core/block/stuck-work.ts'
import { untilAborted } from '../../../core/contracts/waiting.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import type { AwaitCalls } from '../graph.ts'
import type { JobParts } from '../jobs/job-parts.ts'

/** A batch that ends within this time is still committed. */
const lastCallsMs = 5_000

/** No time limit applies. Only after `stopping` is a batch given up, and the next owner repeats it. */
export function callsAwaiter(parts: JobParts, job: string, stopping: AbortSignal): AwaitCalls {
  return async (calls) => {
    const givenUp = sharedAbortController()
    let timer: Timer | undefined
    const giveUpSoon = (): void => {
      timer = parts.world.timers.after(lastCallsMs, () => givenUp.abort(stopping.reason), true)
    }
    if (stopping.aborted) giveUpSoon()
    stopping.addEventListener('abort', giveUpSoon)
    const unname = nameWhenSlow(parts, () => ({
      subject: `stream job ${job}`,
      message: `the stream job '${job}' is still waiting for its mapAsync function`,
      advice: 'check what the function calls, and restart the process or give mapAsync a timeout',
      command: commandLine('streams show', job),
    }))
    try {
      await untilAborted(calls(givenUp.signal), givenUp.signal)
    } finally {
      unname()
      timer?.cancel()
      stopping.removeEventListener('abort', giveUpSoon)
    }
  }
}
