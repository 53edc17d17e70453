// What a run's commit tells those outside the engine: its owner, and its live output. These are jobs in queues' inboxes.
import type { Operation } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { markWrites, noticeWrites, type Work } from '../../queues/endings.ts'
import { encodeRecord } from '../../queues/job-record.ts'
import { QueueKeys } from '../../queues/queue-keys.ts'
import { parkedReason } from '../model/lifecycle.ts'
import { placeOf, queueOf, runOutcome, type RunRecord } from '../model/run-record.ts'
import { jobKeyOf, type RunJobs } from './run-jobs.ts'

function workOf(path: string, { owner, startedBy }: RunRecord): Work {
  const { name, id } = placeOf(path)
  return { kind: 'workflow', name, queue: queueOf(name), id, owner, startedBy }
}

/** For the commit that opens the run, or opens it again. */
export function ownerMark(path: string, record: RunRecord): Operation[] {
  return record.owner === undefined ? [] : markWrites(workOf(path, record))
}

/** For the commit that ends the run. */
export function ownerNotice(world: World, path: string, ended: RunRecord, result?: string): Operation[] {
  return ended.owner === undefined ? [] : noticeWrites(world, workOf(path, ended), runOutcome(ended, result))
}

export function parkedNotice(world: World, path: string, record: RunRecord): Operation[] {
  return noticeWrites(world, workOf(path, record), { state: 'parked', error: parkedReason(record) })
}

/** No task terminates a run, so that commit asks for one, which ends the run's stream. */
export function outputWake(world: World, jobs: RunJobs, path: string, ended: RunRecord): Operation[] {
  if (ended.hasOutput !== true || ended.state !== 'terminated') return []
  const value = encodeRecord({ atMs: world.clock.wallMs(), key: jobKeyOf(path) }, JSON.stringify(path))
  return [{ op: 'put', key: new QueueKeys(ended.queue).of('inbox', jobs.newId()), value }]
}
