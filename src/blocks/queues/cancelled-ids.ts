// Lets a user's `add` reuse the id of a cancelled job. Engines keep that id taken, so that a job which Althing itself
// adds again after a crash cannot come back.
import { ownedBy } from '../../core/block/owned-work.ts'
import { ifError } from '../../core/contracts/errors.ts'
import type { WriteOptions } from '../../core/contracts/store.ts'
import type { JobOptions } from './job-options.ts'
import type { QueueLink } from './queue-link.ts'

const isRelayed = Symbol('althing.isRelayed')
const idsPerRead = 100

/** Marks a job that Althing itself may add again after a crash, such as one from a bridge. */
export function relayed<Options extends JobOptions>(options: Options): Options {
  return { ...options, [isRelayed]: true }
}

export function isFromUser(options: JobOptions): boolean {
  return !(isRelayed in options) && !(ownedBy in options)
}

export function replacesCancelled(options: JobOptions): boolean {
  return options.id !== undefined && isFromUser(options)
}

/** Removes those of these jobs that are cancelled. Returns the ids that may be free now. */
export async function freeCancelledIds(
  link: QueueLink,
  ids: readonly string[],
  { signal, timeoutMs }: WriteOptions,
): Promise<ReadonlySet<string>> {
  const { jobs, queue } = link
  const free = new Set<string>()
  for (const remaining = [...new Set(ids)]; remaining.length > 0;) {
    const batch = remaining.splice(0, idsPerRead)
    const found = await jobs.get(queue, batch, { signal, timeoutMs }).catch(ifError('permission-denied', []))
    const changes = found.flatMap((job) =>
      job?.state === 'cancelled' ? [{ id: job.id, ifState: [job.state], state: 'removed' } as const] : [],
    )
    await link.changeEach(changes, { signal, timeoutMs }).catch(ifError('permission-denied'))
    for (const [i, job] of found.entries())
      if (job === undefined || job.state === 'cancelled') free.add(batch[i] as string)
  }
  return free
}
