// Lists, describes and removes stream jobs, from their records in the store. An instance is one partition of a stage.
import { sum } from '../../../core/base/sum.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { Log } from '../../../core/contracts/log.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { putJson } from '../../../core/block/key-operations.ts'
import { storedNames } from '../../../core/messages/stored-names.ts'
import { maxBacklogBytes } from '../running/outputs.ts'
import { timeOf } from '../state/state-keys.ts'
import { endOfTime } from '../stream-event.ts'
import type {
  InstanceDescription,
  JobDescription,
  JobSummary,
  StageDescription,
  StageTotals,
} from '../stream-types.ts'
import { type JobParts, storagesOf } from './job-parts.ts'
import { type InstanceId, instancesOf, jobsPrefix, JobView, type StageRecord } from './job-records.ts'
import { shufflesOf } from './open-job.ts'
import { clearUnsavedCopies } from './savepoints.ts'
import { slowestPartitions } from './slowest-partition.ts'

/** An instance commits whenever it has had events. After this long without a commit, its rate counts as 0. */
const staleMs = 10_000
const maxSkips = 100
/** A sender resumes as soon as there is room. So a backlog counts as full from this share of its limit on. */
const jammedShare = 0.75

export function statusOf(view: JobView): JobSummary['status'] {
  const { job } = view
  const isDone = (id: InstanceId): boolean => timeOf(view.checkpointOf(id)?.frontier ?? '') === endOfTime
  if (job.isStopped === true) return 'stopped'
  if (job.ends !== undefined && view.instances.every(isDone)) return 'finished'
  if (view.members.length === 0) return view.failure === undefined ? 'waiting' : 'failed'
  return view.isPaused ? 'paused' : 'running'
}

export async function listJobs({ store }: JobParts, call: CallOptions): Promise<JobSummary[]> {
  const views = await Promise.all(
    (await storedNames(store, jobsPrefix, call)).map((name) => JobView.read(store, name, call)),
  )
  return views.filter(({ kvs, keys }) => kvs.has(keys.job)).map(summaryOf)
}

export async function describeJob(parts: JobParts, name: string, call: CallOptions): Promise<JobDescription> {
  const view = await JobView.read(parts.store, name, call)
  const log = await parts.topics.catalog.log()
  return await describeView({ view, log, wallMs: parts.world.clock.wallMs(), call })
}

interface JobSnapshot {
  readonly view: JobView
  /** Without a log, all lags are reported as 0. */
  readonly log?: Log
  readonly wallMs: number
  readonly call: CallOptions
}

export async function describeView(snapshot: JobSnapshot): Promise<JobDescription> {
  const { view } = snapshot
  const { stages, checkpoints } = view.job
  const slowest = slowestPartitions(view)
  const described = stages.map(async (stage): Promise<StageDescription> => {
    const instances = await Promise.all(instancesOf([stage]).map((id) => describeInstance(snapshot, id)))
    return {
      name: stage.name,
      kind: stage.shape.kind,
      inputs: stage.inputs,
      sinks: stage.sinks,
      pressure: pressureOf(view, stage),
      slowest: slowest.get(stage.name),
      totals: totalsOf(instances),
      instances,
    }
  })
  return { ...summaryOf(view), checkpoints, stages: await Promise.all(described) }
}

/** Marks a bad event to be skipped, and resolves with its id. Only the newest `maxSkips` are kept. */
export async function skipEvent(
  { store }: JobParts,
  name: string,
  given: string | undefined,
  call: CallOptions,
): Promise<string> {
  for (;;) {
    const view = await JobView.read(store, name, call)
    const { keys, job, skips } = view
    const id = given ?? view.failure?.event?.id
    if (job.isStopped === true || id === undefined)
      throw refusal('conflict', `the stream job '${name}' did not fail on an event, so there is none to skip`)
    const compare = [keys.job, keys.skips].map((key) => view.unchanged(key))
    const then = [putJson(keys.skips, [...skips.filter((each) => each !== id), id].slice(-maxSkips))]
    if ((await store.txn({ compare, then }, call)).succeeded) return id
  }
}

/** Stops and deletes a job. Its record goes last, so that an interrupted removal can be repeated. */
export async function removeJob(parts: JobParts, name: string, call: CallOptions): Promise<void> {
  const { store, topics } = parts
  const view = await JobView.read(store, name, call)
  const { job, keys } = view
  if (view.members.length > 0)
    throw refusal(
      'conflict',
      `the stream job '${name}' is running in ${summaryOf(view).members.join('; ')}: close it there first`,
    )
  const storages = storagesOf(parts, job)
  const stop = putJson(keys.job, { ...job, isStopped: true })
  await store.txn({ compare: [view.unchanged(keys.job)], then: [stop] }, call)
  const log = await topics.catalog.log()
  const existing = new Set((await log.topics(call)).map((topic) => topic.name))
  for (const { topic } of shufflesOf(view)) if (existing.has(topic)) await log.remove(topic, call)
  for (const storage of storages) await storage.clear()
  await clearUnsavedCopies(parts, await JobView.read(store, name, call))
  await store.txn({ then: [{ op: 'delete', ...keys.all }] }, call)
}

function summaryOf(view: JobView): JobSummary {
  const members = view.members.map(({ key }) => programAt(view, key) ?? '')
  const failure =
    view.failure?.event && view.skips.includes(view.failure.event.id)
      ? { ...view.failure, isSkipped: true }
      : view.failure
  return { name: view.keys.name, status: statusOf(view), members, failure }
}

function programAt(view: JobView, key: string): string | undefined {
  return view.record<{ readonly program: string }>(key)?.program
}

/** Whether a stage is `held` by a later stage's full backlog, or is the `origin` because its own is full. */
function pressureOf(view: JobView, stage: StageRecord): StageDescription['pressure'] {
  const isJammed = (to: StageRecord, input: number): boolean =>
    instancesOf([to]).some((id) =>
      view.backlogs(id, input).some((bytes) => bytes >= jammedShare * maxBacklogBytes),
    )
  const waitsFor = (to: StageRecord): boolean =>
    to.inputs.some((from, i) => 'stage' in from && from.stage === stage.name && isJammed(to, i))
  if (view.job.stages.some(waitsFor)) return 'held'
  return stage.inputs.some((_, i) => isJammed(stage, i)) ? 'origin' : 'none'
}

async function describeInstance(
  { view, log, wallMs, call }: JobSnapshot,
  id: InstanceId,
): Promise<InstanceDescription> {
  const { stage, partition } = id
  const { figures: metrics, inputs = [], watermarkMs = 0, runs = [] } = view.checkpointOf(id) ?? {}
  const owner = programAt(view, view.keys.owner(id))
  const recent =
    owner !== undefined && metrics !== undefined && wallMs - metrics.atMs < staleMs ? metrics : undefined
  const lags = stage.inputs.map(async (from, i) => {
    if (!('topic' in from) || log === undefined) return 0
    const { start, highWatermark } = await log.state({ topic: from.topic, partition }, call)
    const end = view.job.ends?.find(([topic]) => topic === from.topic)?.[1][partition] ?? highWatermark
    return Math.max(0, end - Math.max(start, inputs[i]?.offset ?? 0))
  })
  return {
    partition,
    owner,
    eventsIn: metrics?.eventsIn ?? 0,
    eventsOut: metrics?.eventsOut ?? 0,
    eventsLate: metrics?.eventsLate ?? 0,
    eventsBad: metrics?.eventsBad ?? 0,
    eventsDropped: metrics?.eventsDropped ?? 0,
    eventsPerSecond: recent?.eventsPerSecond ?? 0,
    busy: recent?.busy ?? 0,
    watermarkMs: watermarkMs === 0 || watermarkMs === endOfTime ? undefined : watermarkMs,
    lag: sum(await Promise.all(lags)),
    backlogBytes: sum(stage.inputs.flatMap((_, i) => view.backlogs(id, i))),
    stateBytes: sum(runs.map(({ bytes }) => bytes)),
    committedAtMs: metrics?.atMs,
  }
}

/** A stage's metrics: the sums over its instances, their highest `busy`, and their lowest watermark. */
function totalsOf(instances: readonly InstanceDescription[]): StageTotals {
  const all = (field: keyof StageTotals): number[] => instances.map((each) => each[field] ?? 0)
  return {
    eventsIn: sum(all('eventsIn')),
    eventsOut: sum(all('eventsOut')),
    eventsLate: sum(all('eventsLate')),
    eventsBad: sum(all('eventsBad')),
    eventsDropped: sum(all('eventsDropped')),
    eventsPerSecond: sum(all('eventsPerSecond')),
    busy: Math.max(...all('busy')),
    watermarkMs: Math.min(...all('watermarkMs')) || undefined,
    lag: sum(all('lag')),
    backlogBytes: sum(all('backlogBytes')),
    stateBytes: sum(all('stateBytes')),
  }
}
