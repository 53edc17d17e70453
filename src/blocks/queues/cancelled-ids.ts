// Engines keep a cancelled job's id taken, so that a repeated delivery cannot bring the job back. A user's `add` may.
import { ownedBy } from '../../core/block/owned-work.ts'
import { ifError } from '../../core/contracts/errors.ts'
import type { WriteOptions } from '../../core/contracts/store.ts'
import type { JobOptions } from './job-options.ts'
import type { QueueLink } from './queue-link.ts'

const isRelayed = Symbol('althing.isRelayed')
const idsAtOnce = 100

/** Marks a job that Althing itself may add again after a crash. */
export function relayed<Options extends JobOptions>(options: Options): Options {
  return { ...options, [isRelayed]: true }
}

export function isFromUser(options: JobOptions): boolean {
  return !(isRelayed in options) && !(ownedBy in options)
}

export function replacesCancelled(options: JobOptions): boolean {
  return options.id !== undefined && isFromUser(options)
}

/** Removes the cancelled jobs among these. Returns the ids that may be free now. */
export async function freeCancelledIds(
  link: QueueLink,
  ids: readonly string[],
  { signal, timeoutMs }: WriteOptions,
): Promise<ReadonlySet<string>> {
  const { jobs, queue } = link
  const free = new Set<string>()
  for (const left = [...new Set(ids)]; left.length > 0; ) {
    const some = left.splice(0, idsAtOnce)
    const found = await jobs.get(queue, some, { signal, timeoutMs }).catch(ifError('permission-denied', []))
    const changes = found.flatMap((job) =>
      job?.state === 'cancelled' ? [{ id: job.id, ifState: [job.state], state: 'removed' } as const] : [],
    )
    if (changes.length > 0)
      await link
        .run({ commands: [{ queue, type: 'change', changes }] }, { signal, timeoutMs })
        .catch(ifError('permission-denied'))
    for (const [i, job] of found.entries())
      if (job === undefined || job.state === 'cancelled') free.add(some[i] as string)
  }
  return free
}
