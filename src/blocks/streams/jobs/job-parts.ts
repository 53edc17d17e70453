import type { LeaseParts } from '../../../core/block/store-parts.ts'
import type { Disk } from '../../../core/contracts/world.ts'
import type { TopicInternals } from '../../topics/topic-service.ts'
import type { AnyAggregate } from '../operators/totals.ts'
import { FolderStorage } from '../state/folder-storage.ts'
import type { StateStorage } from '../state/state-storage.ts'
import { KeyStorage } from '../state/key-storage.ts'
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

/** Where a job or a savepoint keeps its state. Each has an id of its own. */
export type StatePlace = Pick<JobRecord, 'id' | 'checkpoints' | 'stages'>

export function storageOf(
  { store, world, openDisk }: JobParts,
  { id, checkpoints, stages }: StatePlace,
  { stage, partition }: InstanceId,
): StateStorage {
  const name = `${id}-${stages.findIndex((each) => each.name === stage.name)}-${partition}`
  if (checkpoints === 'store') return new KeyStorage(store, `/althing/streams/state/${name}/`)
  const folder = checkpoints.slice('file:'.length)
  return openDisk === undefined
    ? new FolderStorage(world.disk, `${folder}/${name}`)
    : new FolderStorage(openDisk(folder), name)
}

/** The storages of all instances. Throws if this process may not open their folder, so call it before any change. */
export function storagesOf(parts: JobParts, place: StatePlace): StateStorage[] {
  return instancesOf(place.stages).map((id) => storageOf(parts, place, id))
}
