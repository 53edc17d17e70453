// Finds the job that crashes its process. A crash takes many jobs with it, and only one is to blame. So a job that
// was active in two crashes is a suspect, and runs alone. Only a crash that it had to itself makes it a dead letter
// (docs/design/queues-and-cron.md#work-that-crashes-its-process).
import { crashReason, suspectCrashes } from '../../core/block/interrupted-work.ts'
import { nameOfSegment } from '../../core/block/names.ts'
import { commandLine, logStuck, stuckAfterMs } from '../../core/block/stuck-work.ts'
import type { StoredJob } from '../../core/contracts/job-store.ts'
import type { Store } from '../../core/contracts/store.ts'
import { pause, settledWithin } from '../../core/contracts/waiting.ts'
import { type Claim, type Decide, unchanged, unclaimed } from './claims/claim.ts'
import type { ClaimLoop } from './claims/claim-loop.ts'
import { headerIn, type JobFailure, type JobNote, noteOf, noteText } from './job-record.ts'

const pollMs = 100
const delayForOtherQueueMs = 5_000

// For each store, the worker that is running a suspect alone. Two suspects at once would share the blame. The key is
// the store because several queue services may use one, and they share nothing else.
const isolatingWorkers = new WeakMap<Store, ClaimLoop>()

/** Whether the job has been through so many crashes that it may be their cause. */
export function isSuspect(job: StoredJob): boolean {
  if (!job.note.includes('"crashes":')) return false
  return (noteOf(job).crashes ?? 0) >= suspectCrashes + (headerIn(job.body).lossesMax ?? 0)
}

/** Returns the active job of a process that has died, with that crash counted in its note. */
export function afterCrash(job: StoredJob): StoredJob {
  const note = noteOf(job)
  return { ...job, note: noteText({ ...note, crashes: (note.crashes ?? 0) + 1 }) }
}

/** Takes the result of {@link afterCrash}. If the job was running alone, returns why it must not run again. */
export function crashVerdict(job: StoredJob): JobFailure | undefined {
  const { aloneIn, crashes = 0 } = noteOf(job)
  const message = crashReason('this job', crashes, true)
  return aloneIn === job.delivery ? { reason: 'worker-lost', message, worker: job.worker } : undefined
}

// Runs `work` once the worker's other jobs have ended, and starts none beside it. Both waits are bounded, because the
// job may depend on another. After that time it runs as an ordinary job.
export async function runAlone(loop: ClaimLoop, claim: Claim, work: () => Promise<void>): Promise<void> {
  const { store, world } = loop.link
  const { slots } = loop
  const { delivery } = claim.job
  const isolatingWorker = isolatingWorkers.get(store)
  // Another suspect is running. Unless this worker is suspended for it, a delay keeps it from retaking this job.
  if (isolatingWorker !== undefined)
    return await putBack(claim, isolatingWorker === loop ? undefined : delayForOtherQueueMs)
  isolatingWorkers.set(store, loop)
  loop.setSuspended(true)
  let working: Promise<void>
  try {
    const endMs = world.clock.monotonicMs() + stuckAfterMs
    const mayStart = (): boolean => slots.concurrency > 0 && claim.lost.fired === undefined
    while (slots.running.size > 1 && mayStart() && world.clock.monotonicMs() < endMs)
      await pause(world, pollMs)
    if (!mayStart()) return await putBack(claim)
    // A full store rejects the mark. The job still runs then, but a crash will not be blamed on it.
    const isAlone = slots.running.size === 1 && (await claim.change(setAloneIn(delivery)).catch(() => false))
    if (!mayStart()) return await putBack(claim)
    if (isAlone) logAlone(loop, claim.job)
    working = work()
    if (isAlone) await settledWithin(world, Promise.race([working, lossOf(claim)]), stuckAfterMs, false)
    if (isAlone && slots.running.has(claim)) await claim.change(setAloneIn(undefined)).catch(() => {})
  } finally {
    isolatingWorkers.delete(store)
    loop.setSuspended(false)
  }
  await working
}

function lossOf({ lost }: Claim): Promise<unknown> {
  return new Promise((resolve) => lost.listen(resolve))
}

function setAloneIn(aloneIn: JobNote['aloneIn']): Decide {
  return (job) => ({ change: { ...unchanged(job), note: noteText({ ...noteOf(job), aloneIn }) } })
}

async function putBack(claim: Claim, delayMs?: number): Promise<void> {
  const later = delayMs === undefined ? {} : ({ state: 'delayed', delayMs } as const)
  await claim.end((job) => ({ change: { ...unclaimed(job), ...later } }))
}

function logAlone({ link: { world, keys } }: ClaimLoop, job: StoredJob): void {
  const id = nameOfSegment(job.id)
  logStuck(world, {
    message: `the job '${id}' of the queue '${keys.name}' was active in ${noteOf(job).crashes} crashes, and now runs alone`,
    advice: 'if this process dies again, the job becomes a dead letter',
    command: commandLine('queues job', keys.name, id),
  })
}
