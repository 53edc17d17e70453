import type { LeaseParts } from '../../../core/block/store-parts.ts'
import type { Disk } from '../../../core/contracts/world.ts'
import type { TopicInternals } from '../../topics/topic-service.ts'
import type { AnyAggregate } from '../operators/totals.ts'
import { FolderShelf } from '../state/folder-shelf.ts'
import type { Shelf } from '../state/shelf.ts'
import { StoreShelf } from '../state/store-shelf.ts'
import { type InstanceId, instancesOf, type JobRecord } from './job-records.ts'

/** The dependencies that the stream service passes to its jobs. */
export interface JobParts extends LeaseParts {
  readonly topics: TopicInternals
  readonly program: string
  /** Fires when the service closes. */
  readonly closing: AbortSignal
  /** The custom sliding-window aggregates of jobs that this process has run, keyed by `JOB/STAGE`. */
  readonly paneAggregates: Map<string, AnyAggregate>
  /** Opens the folder of `checkpoints: 'file:FOLDER'`. By default, it is on the world's disk. */
  readonly openDisk: ((folder: string) => Disk) | undefined
}

/** The storage of one instance's state, in a job or a savepoint. Each job and savepoint has an id of its own. */
export function shelfOf(
  { store, world, openDisk }: JobParts,
  { id, checkpoints, stages }: Pick<JobRecord, 'id' | 'checkpoints' | 'stages'>,
  { stage, partition }: InstanceId,
): Shelf {
  const name = `${id}-${stages.findIndex((each) => each.name === stage.name)}-${partition}`
  if (checkpoints === 'store') return new StoreShelf(store, `/althing/streams/state/${name}/`)
  const folder = checkpoints.slice('file:'.length)
  return openDisk === undefined
    ? new FolderShelf(world.disk, `${folder}/${name}`)
    : new FolderShelf(openDisk(folder), name)
}

/** Throws if this process may not open their folder, so call it before you change anything. */
export function shelvesOf(parts: JobParts, place: Pick<JobRecord, 'id' | 'checkpoints' | 'stages'>): Shelf[] {
  return instancesOf(place.stages).map((id) => shelfOf(parts, place, id))
}

export async function withShelf<T>(shelf: Shelf, work: (shelf: Shelf) => Promise<T>): Promise<T> {
  try {
    return await work(shelf)
  } finally {
    await shelf.close()
  }
}
