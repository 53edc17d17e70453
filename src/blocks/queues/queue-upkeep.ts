// The background maintenance of a queue, which its workers share: they move the inbox in, unblock dependent jobs, add
// repeating jobs, and delete old results and debounce ids. Each task is a chore, which runs after a `request` or a
// change of the keys that it follows. The few oldest workers are senior, and only they watch those keys.
import { sum } from '../../core/base/sum.ts'
import type { QueueStatus } from '../../core/contracts/job-store.ts'
import type { Membership } from './claims/membership.ts'
import { emptyInbox } from './inbox.ts'
import { JobDependencies } from './job-dependencies.ts'
import { sweepOwners } from './job-duplicates.ts'
import { noteForgotten } from './known-dependencies.ts'
import type { QueueLink } from './queue-link.ts'
import { type StatedSettings, settingsFrom } from './queue-settings.ts'
import { Repeats, type SeenRepeats } from './repeats.ts'

/** The oldest worker trims at each status poll. The others do so this often, in case it is blocked or falls behind. */
const spareTrimMs = 10_000
const debounceSweepMs = 30_000
/** Without `results.max`, the completed jobs of a queue may take this much. */
const resultBytes = 64 * 2 ** 20
/** What an engine stores for each job, beside its body and note. */
const jobOverheadBytes = 300

/** An entry of the queue's metadata: when a BullMQ worker last renewed it, in Unix milliseconds. */
export const bullWorkerMeta = 'bullmq-worker'
/** BullMQ's options decide how long its completed jobs stay, until this long after its last worker has left. */
const bullGraceMs = 86_400_000

/** Starts one worker's part. Returns the function to call at each poll of the queue's status. */
export function startUpkeep(
  link: QueueLink,
  member: Membership,
  stated: () => StatedSettings,
  repeats?: SeenRepeats,
): (status: QueueStatus) => void {
  const dependencies = new JobDependencies(link)
  const emptying = member.chore(() => emptyInbox(link))
  const migrating = member.chore(() => link.jobs.migrate(link.queue))
  const resolving = member.chore(() => dependencies.resolve(member.signal))
  void member.untilSenior().then(() => {
    void emptying.follow(link.keys.range('inbox'))
    void migrating.follow(link.keys.range('jobs'))
    void resolving.follow(link.keys.range('after/due'))
  })
  void new Repeats(link, member, repeats).follow()
  let completed = 0
  let hasBullWorkers = false
  const sweepingDependencies = member.chore(() => dependencies.sweep())
  const trimming = member.chore(() => trimResults(link, stated(), completed, hasBullWorkers))
  const trimmingCancelled = member.chore(async () => {
    // Dependents go first: without its record, a cancelled job would count as completed for them.
    await emptyInbox(link)
    await dependencies.resolve(member.signal)
    if ((await link.trim('cancelled', boundsOf(stated()))) > 0) await noteForgotten(link)
  })
  const { clock } = link.world
  let sweepAtMs = clock.monotonicMs() + debounceSweepMs
  const sweepingDebounceIds = member.chore(async () => {
    link.hasDebounced = false
    const mayRemain = await sweepOwners(link, link.keys.range('duplicates'), true).catch(() => true)
    link.hasDebounced ||= mayRemain
  })
  let trimAtMs = clock.monotonicMs() + spareTrimMs
  return ({ counts, meta, nowMs }) => {
    // Only the senior workers watch for this work, and they may all be blocked.
    if (!member.isSenior) emptying.request()
    if (!member.isSenior && counts.blocked > 0) resolving.request()
    if (counts.blocked > 0) sweepingDependencies.request()
    // No worker sees a job that is cancelled during its delay. Only queues with debounce ids pay for this read.
    if ((link.hasDebounced || counts.cancelled > 0) && clock.monotonicMs() >= sweepAtMs) {
      sweepAtMs = clock.monotonicMs() + debounceSweepMs
      sweepingDebounceIds.request()
    }
    const isOldest = member.rank === 0
    if (!isOldest && clock.monotonicMs() < trimAtMs) return
    trimAtMs = clock.monotonicMs() + spareTrimMs
    completed = counts.completed
    hasBullWorkers = nowMs - Number(meta[bullWorkerMeta]) < bullGraceMs
    if (completed > 0) trimming.request()
    if (counts.cancelled > 0) trimmingCancelled.request()
  }
}

function boundsOf(stated: StatedSettings): { readonly keep: number; readonly ageMs: number } {
  const { most, forMs } = settingsFrom(stated).results
  return { keep: most, ageMs: Math.ceil(forMs) }
}

/** Trims by age, unless BullMQ's options decide that, and by count: to `results.max`, or else to as many as fit. */
async function trimResults(link: QueueLink, stated: StatedSettings, count: number, hasBull: boolean) {
  const { keep, ageMs: usualMs } = boundsOf(stated)
  const ageMs = hasBull && stated.keepFor === undefined ? undefined : usualMs
  if (ageMs === undefined && count <= keep) return
  if (stated['results.max'] !== undefined) await link.trim('completed', { keep, ageMs })
  else if (count <= keep) await link.trim('completed', { ageMs })
  else await link.trim('completed', { keep: Math.max(keep, await resultsThatFit(link)), ageMs })
}

/** Estimates how many results fit into `resultBytes`, from the size of the newest ones. */
async function resultsThatFit({ jobs, queue }: QueueLink): Promise<number> {
  const { jobs: newest } = await jobs.list(queue, { state: 'completed', limit: 20, isDescending: true })
  const bytes = sum(newest.map(({ body, note }) => body.length + note.length + jobOverheadBytes))
  return Math.floor((resultBytes * newest.length) / (bytes + 1))
}
