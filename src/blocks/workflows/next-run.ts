// A `signalWithStart` that a run has accepted but not read acts as if it had come just after that run's end.
import { type Mail, Mailbox, putMail, updatePrefix } from './mailbox.ts'
import type { SagaParts } from './saga-parts.ts'
import { keys } from './saga-record.ts'
import { recordWrite, replacing } from './saga-start.ts'

/** The mail that must not reach the next run, or `undefined` if no run follows. */
export function mailOfEndingRun(mailbox: Mailbox): (readonly [string, Mail])[] | undefined {
  const mails = [...mailbox]
  const first = mails.findIndex(([, { start }]) => start !== undefined)
  if (first === -1) return undefined
  return mails.filter(
    ([, { signal }], i) => i < first || signal === undefined || signal.startsWith(updatePrefix),
  )
}

/** Call it in the job that ended the run, so that a crash in between repeats it. Each signal starts at most one run. */
export async function startNextRun(parts: SagaParts, path: string): Promise<void> {
  const mailbox = new Mailbox(parts, path, {})
  await mailbox.read()
  for (const [id, { start, signal, value }] of mailbox) {
    if (start === undefined) continue
    const atMs = parts.world.clock.wallMs()
    const deadlineMs = start.deadlineMs === undefined ? undefined : start.deadlineMs - start.atMs + atMs
    const { compare, then } = replacing(path, await recordWrite(parts, path, { ...start, atMs, deadlineMs }))
    const write = {
      compare: [...compare, ...mailbox.isUnchanged],
      then: [...then, ...putMail(path, id, { signal, value, hasStarted: true })],
    }
    if (await parts.jobs.write(write, { queue: start.queue, path, id: parts.jobs.newId() })) return
    // Usually another signal has started a run, which inherits the mailbox.
    const [open] = await parts.reads.read([keys.open + path])
    return open === undefined ? await startNextRun(parts, path) : undefined
  }
}
