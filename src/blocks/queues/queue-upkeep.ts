import type { QueueStatus } from '../../core/contracts/job-store.ts'
import type { Membership } from './claims/membership.ts'
import { emptyInbox } from './inbox.ts'
import { JobDependencies } from './job-dependencies.ts'
import { sweepOwners } from './job-duplicates.ts'
import type { QueueLink } from './queue-link.ts'
import type { QueueSettings } from './queue-settings.ts'
import { Repeats, type SeenRepeats } from './repeats.ts'

/** The oldest worker trims at each look. The others do so this often, in case it is blocked or falls behind. */
const spareTrimMs = 10_000
const ownerSweepMs = 30_000

/** Starts what a worker does for its queue beside the jobs: the inbox, dependencies, repeats and old results. Returns the part for each look at the queue. */
export function startUpkeep(
  link: QueueLink,
  member: Membership,
  { results }: QueueSettings,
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
  const bounds = { keep: results.most, ageMs: Math.ceil(results.forMs) }
  const sweeping = member.chore(() => dependencies.sweep())
  const trimming = member.chore(() => link.trim('completed', bounds))
  const trimmingCancelled = member.chore(async () => {
    // Without its record, a cancelled job would count as completed for those that wait for it.
    await emptyInbox(link)
    await dependencies.resolve(member.signal)
    await link.trim('cancelled', bounds)
  })
  const { clock } = link.world
  let sweepAtMs = clock.monotonicMs() + ownerSweepMs
  const sweepingOwners = member.chore(async () => {
    link.hasDebounced = false
    const mayRemain = await sweepOwners(link, link.keys.range('duplicates')).catch(() => true)
    link.hasDebounced ||= mayRemain
  })
  let trimAtMs = clock.monotonicMs() + spareTrimMs
  return ({ counts }) => {
    // The senior workers may all be blocked.
    if (!member.isSenior) emptying.request()
    if (!member.isSenior && counts.blocked > 0) resolving.request()
    if (counts.blocked > 0) sweeping.request()
    // Other queues are spared the read. No worker has seen a job that was cancelled during its delay.
    if ((link.hasDebounced || counts.cancelled > 0) && clock.monotonicMs() >= sweepAtMs) {
      sweepAtMs = clock.monotonicMs() + ownerSweepMs
      sweepingOwners.request()
    }
    if (member.rank > 0 && clock.monotonicMs() < trimAtMs) return
    trimAtMs = clock.monotonicMs() + spareTrimMs
    if (counts.completed > 0) trimming.request()
    if (counts.cancelled > 0) trimmingCancelled.request()
  }
}
