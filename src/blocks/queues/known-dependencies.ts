// Workers count a dependency without a record as completed. So a producer refuses one that it cannot account for.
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
const promised = new WeakMap<QueueLink, Map<string, number>>()
const adding = new WeakMap<QueueLink, Map<string, Promise<unknown>>>()
const idOf = (job: Dependency): string => (typeof job === 'string' ? job : job.id)
/** When the queue last deleted the record of a job that had not completed, in Unix milliseconds. */
export const forgottenKey = ({ keys }: QueueLink): string => `${keys.prefix}forgotten`

/** Remembers a job whose transaction may not have committed yet. */
export function notePromised(link: QueueLink, id: string): void {
  const times = promised.get(link) ?? new Map<string, number>()
  if (times.size >= maxPromised) times.clear()
  promised.set(link, times.set(id, link.world.clock.wallMs()))
}

/** A job with `after` is stored only after its own check. So a later `add` that depends on it waits for that. */
export function afterEarlierAdds<T>(
  link: QueueLink,
  { id, after }: JobOptions,
  add: () => Promise<T>,
): Promise<T> {
  const byId = adding.get(link) ?? new Map<string, Promise<unknown>>()
  const jobs = [after ?? []].flat()
  const earlier = jobs.flatMap((job) => byId.get(job && idOf(job)) ?? [])
  const added = earlier.length === 0 ? add() : Promise.all(earlier).then(add)
  if (id === undefined) return added
  const forget = () => byId.get(id) === ended && byId.delete(id)
  const ended: Promise<unknown> = added.then(forget, forget)
  adding.set(link, byId.set(id, ended))
  return added
}

/** Call it when records of dead or cancelled jobs are deleted. A full store must still be able to delete them. */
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

/** The ids of such dependencies. A role that may not read the queue finds none. */
export async function unknownDependencies(
  link: QueueLink,
  jobs: readonly JobOptions[],
  call: CallOptions,
): Promise<readonly string[]> {
  const own = new Set(jobs.map(({ id }) => id))
  const wanted = jobs
    .flatMap((job) => (job.afterAny !== true && isFromUser(job) ? (job.after ?? []) : []))
    .filter((each) => !own.has(idOf(each)))
  return wanted.length === 0
    ? []
    : await lookUp(link, [...new Set(wanted)], call).catch(ifError('permission-denied', []))
}

async function lookUp(link: QueueLink, wanted: readonly Dependency[], call: CallOptions): Promise<string[]> {
  const unknown: string[] = []
  const { store, keys, jobs, queue } = link
  const found = await jobs.get(
    queue,
    wanted.map((each) => keySegment('after', idOf(each))),
    call,
  )
  for (const job of wanted.filter((_, i) => found[i] === undefined)) {
    const id = keySegment('after', idOf(job))
    await link.lastAdd.catch(() => {})
    const [forgotten, ...unmoved] = await readKeys(
      store,
      [forgottenKey(link), keys.of('inbox', id), keys.of('jobs', id)],
      call,
    )
    if (unmoved.some(Boolean) || (await link.get(id, call)) !== undefined) continue
    // A job that was really added has completed or is still to commit, unless a failure was forgotten since.
    const promisedAtMs = promised.get(link)?.get(id)
    const sinceMs =
      promisedAtMs ?? (typeof job !== 'string' && 'isNew' in job ? addedAtMs(id) - clockErrorMs : undefined)
    if (sinceMs === undefined || (forgotten !== undefined && recordIn<number>(forgotten) > sinceMs))
      unknown.push(id)
  }
  return unknown
}

/** A generated id begins with its time. */
function addedAtMs(id: string): number {
  const [, high, low] = /^([\da-f]{8})-([\da-f]{4})-7/.exec(id) ?? []
  return high === undefined ? 0 : Number.parseInt(high + low, 16)
}
