// Checks a new job's `after` option. Workers count a dependency without a record as completed, since records expire.
// So a producer refuses a dependency that may never have been added, or may have failed. A job is "promised" once
// this process has put it into a user's transaction, which may not have committed yet.
import { putJson, readKeys, recordIn } from '../../core/block/key-operations.ts'
import { keySegment, nameOfSegment } from '../../core/block/names.ts'
import { ifError, refusal } from '../../core/contracts/errors.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { isFromUser } from './cancelled-ids.ts'
import type { JobOptions } from './job-options.ts'
import type { QueueLink } from './queue-link.ts'

type Dependency = NonNullable<JobOptions['after']>[number]

const maxPromised = 10_000
const clockErrorMs = 60_000
const idOf = (job: Dependency): string => (typeof job === 'string' ? job : job.id)
/** The key that says when the queue last deleted the record of a job that had not completed, in Unix milliseconds. */
export const forgottenKey = ({ keys }: QueueLink): string => `${keys.prefix}forgotten`

export function notePromised(link: QueueLink, id: string): void {
  if (link.promisedAtMs.size >= maxPromised) link.promisedAtMs.clear()
  link.promisedAtMs.set(id, link.world.clock.wallMs())
}

/** Runs `add` after this process's pending adds of its dependencies, which their own checks may have delayed. */
export function afterEarlierAdds<T>(
  link: QueueLink,
  { id, after }: JobOptions,
  add: () => Promise<T>,
): Promise<T> {
  const pendingById = link.pendingAdds
  const jobs = [after ?? []].flat()
  const earlier = jobs.flatMap((job) => pendingById.get(job && idOf(job)) ?? [])
  const added = earlier.length === 0 ? add() : Promise.all(earlier).then(add)
  if (id === undefined) return added
  const forget = () => pendingById.get(id) === ended && pendingById.delete(id)
  const ended: Promise<unknown> = added.then(forget, forget)
  pendingById.set(id, ended)
  return added
}

/** Call this when records of dead or cancelled jobs are deleted. It ignores a full store, which must allow deletes. */
export async function noteForgotten(link: QueueLink, call: CallOptions = {}): Promise<void> {
  const then = [putJson(forgottenKey(link), Math.ceil(link.world.clock.wallMs()))]
  await link.store.txn({ then }, call).catch(ifError('no-space'))
}

/** Throws `not-found` if one of these jobs is to run after a job that may never have completed. */
export async function assertDependenciesKnown(
  link: QueueLink,
  jobs: readonly JobOptions[],
  call: CallOptions,
): Promise<void> {
  const [unknown] = await unknownDependencies(link, jobs, call)
  if (unknown === undefined) return
  throw refusal(
    'not-found',
    `after names the job '${nameOfSegment(unknown)}', but the queue ${link.keys.name} has no record of it. Add that job first, keep records longer with keepFor, or set afterAny`,
    { field: 'after' },
  )
}

/** Returns the dependencies that may never have completed. A role that may not read the queue finds none. */
export async function unknownDependencies(
  link: QueueLink,
  jobs: readonly JobOptions[],
  call: CallOptions,
): Promise<readonly string[]> {
  const idsInBatch = new Set(jobs.map(({ id }) => id))
  const dependencies = jobs
    .flatMap((job) => (job.afterAny !== true && isFromUser(job) ? (job.after ?? []) : []))
    .filter((each) => !idsInBatch.has(idOf(each)))
  return dependencies.length === 0
    ? []
    : await lookUp(link, [...new Set(dependencies)], call).catch(ifError('permission-denied', []))
}

async function lookUp(
  link: QueueLink,
  dependencies: readonly Dependency[],
  call: CallOptions,
): Promise<string[]> {
  const unknown: string[] = []
  const { store, keys, jobs, queue } = link
  const ids = dependencies.map((job) => keySegment('after', idOf(job)))
  const found = await jobs.get(queue, ids, call)
  for (const job of dependencies.filter((_, i) => found[i] === undefined)) {
    const id = keySegment('after', idOf(job))
    await link.lastAdd.catch(() => {})
    const places = [keys.of('inbox', id), keys.of('jobs', id)]
    const [lastDeletion, ...unmoved] = await readKeys(store, [forgottenKey(link), ...places], call)
    if (unmoved.some(Boolean) || (await link.get(id, call)) !== undefined) continue
    // A job known to be added has completed or is yet to commit, unless a failure's record was deleted since.
    const isResultOfAdd = typeof job !== 'string' && 'isNew' in job
    const knownSinceMs =
      link.promisedAtMs.get(id) ?? (isResultOfAdd ? addedAtMs(id) - clockErrorMs : undefined)
    if (
      knownSinceMs === undefined ||
      (lastDeletion !== undefined && recordIn<number>(lastDeletion) > knownSinceMs)
    )
      unknown.push(id)
  }
  return unknown
}

/** Returns the time with which a generated id, a UUID of version 7, begins. Returns 0 for other ids. */
function addedAtMs(id: string): number {
  const [, high, low] = /^([\da-f]{8})-([\da-f]{4})-7/.exec(id) ?? []
  return high === undefined ? 0 : Number.parseInt(high + low, 16)
}
