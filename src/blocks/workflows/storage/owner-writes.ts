// What a run's commit tells those outside the engine: its owner, and its live output. These are jobs in queues' inboxes.
import type { Operation } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { markWrites, noticeWrites, shortcutWrites, type Work } from '../../queues/endings.ts'
import { encodeRecord } from '../../queues/job-record.ts'
import { QueueKeys } from '../../queues/queue-keys.ts'
import { parkedReason } from '../model/lifecycle.ts'
import { placeOf, queueOf, runOutcome, type RunRecord, wasRerun } from '../model/run-record.ts'
import type { Write } from './keyed-jobs.ts'
import { jobKeyOf, type RunJobs } from './run-jobs.ts'
import type { EndRun } from './run-store.ts'

function workOf(path: string, { origin: { owner, startedBy } }: RunRecord): Work {
  const { name, id } = placeOf(path)
  return { kind: 'workflow', name, queue: queueOf(name), id, owner, startedBy }
}

/** For the commit that opens the run, or opens it again. */
export function ownerMark(path: string, record: RunRecord): Operation[] {
  return record.origin.owner === undefined ? [] : markWrites(workOf(path, record))
}

/** For the commit that ends the run. A shortcut could overtake an earlier notice, so it is only for a run that has sent none. */
export function ownerNotice(
  { world, jobs }: { readonly world: World; readonly jobs: RunJobs },
  { run, end, mayShortcut }: EndRun,
  ended: RunRecord,
): Write {
  if (ended.origin.owner === undefined) return { compare: [], then: [] }
  const work = workOf(run.path, ended)
  const outcome = runOutcome(ended, end.status.result)
  const isFirst = mayShortcut === true && ended.identity.period === undefined && !wasRerun(ended)
  const direct = isFirst ? shortcutWrites(world, jobs.shortcuts, work, outcome) : undefined
  return direct ?? { compare: [], then: noticeWrites(world, work, outcome) }
}

export function parkedNotice(world: World, path: string, record: RunRecord): Operation[] {
  return noticeWrites(world, workOf(path, record), { state: 'parked', error: parkedReason(record) })
}

/** No task terminates a run, so that commit asks for one, which ends the run's stream. */
export function outputWake(world: World, jobs: RunJobs, path: string, ended: RunRecord): Operation[] {
  if (ended.output.hasStream !== true || ended.status.state !== 'terminated') return []
  const value = encodeRecord({ atMs: world.clock.wallMs(), key: jobKeyOf(path) }, JSON.stringify(path))
  return [{ op: 'put', key: new QueueKeys(ended.dispatch.queue).of('inbox', jobs.newId()), value }]
}
