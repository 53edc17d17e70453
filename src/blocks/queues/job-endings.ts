import { keySegment, nameOfSegment } from '../../core/block/names.ts'
import type { Outcome, Ownership } from '../../core/block/owned-work.ts'
import type { JobChange, StoredJob } from '../../core/contracts/job-store.ts'
import { Endings, type OpenNotices, type Work } from './endings.ts'
import { headerIn, noteOf } from './job-record.ts'
import type { QueueKeys } from './queue-keys.ts'
import type { QueueLink } from './queue-link.ts'

/** `undefined` unless a hook waits for the job. Most headers are not even parsed. */
export function ownedJob(
  { name }: QueueKeys,
  { id, body }: Pick<StoredJob, 'id' | 'body'>,
): Work | undefined {
  if (body.lastIndexOf('"hook":', body.indexOf('\n')) < 0) return undefined
  const { owner, startedBy }: Ownership = headerIn(body)
  return owner?.hook === undefined
    ? undefined
    : { kind: 'job', name, queue: name, id: nameOfSegment(id), owner, startedBy }
}

/** Of an ended job, or of the change that ends it. */
export function jobOutcome({ state, note = '' }: StoredJob | JobChange, result?: string): Outcome {
  if (state === 'cancelled') return { state, error: 'it was cancelled' }
  if (state !== 'dead') return { state: 'completed', result: result ?? note.slice('{"result":'.length, -1) }
  const { reason, message } = noteOf({ note }).failure ?? {}
  return { state: reason === 'timeout' || reason === 'expired' ? 'timed-out' : 'failed', error: message }
}

export function jobEndings(
  link: QueueLink,
  openQueue: OpenNotices,
  own: { erase(id: string): Promise<unknown>; isBusy(): boolean },
): Endings {
  const { store, world, keys } = link
  const find = async (id: string) => {
    const job = await link.get(keySegment('id', id))
    if (job === undefined) return undefined
    const hasEnded = ['completed', 'cancelled', 'dead'].includes(job.state)
    return { owner: ownedJob(keys, job)?.owner, outcome: hasEnded ? jobOutcome(job) : undefined }
  }
  return new Endings({
    store,
    world,
    kind: 'job',
    name: keys.name,
    queue: keys.name,
    openQueue,
    find,
    ...own,
  })
}
