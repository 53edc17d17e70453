// Checks a simulation's log against the rules of a queue that runs one job per key at a time. Each acknowledged job
// has its effect exactly once. Jobs of a key start one after the other, in the order in which they were added. No job
// starts before its time, or before its dependencies have ended.
// It replays the store's events: `job/ID` is a job's record, and `held/ID` exists while the job is active. That key's
// create revision is the delivery's fencing token.
import { textFromBytes } from '../../../core/base/bytes.ts'
import type { KeyValue, WatchEvent } from '../../../core/contracts/store.ts'
import { dataTextIn, headerIn } from '../job-record.ts'
import { decodeJob, type Job } from '../model/records.ts'
import { type QueueKeys } from '../queue-keys.ts'
import { epochMs } from '../../../testing/world/simulated-clock.ts'
import type { CommittedLog } from '../../../testing/invariants/committed-log.ts'
import { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { lastSegment } from '../../../core/block/names.ts'

interface SeenJob {
  readonly key: string
  /** The revision that added the job, directly or to the inbox. */
  readonly order: number
  readonly isFromInbox: boolean
  /** The revision at which its `add` was called. The workload makes that the job's data. */
  readonly calledAt: number
  readonly after: readonly string[]
  readonly notBeforeMs: number
  /** When the job is due, in the simulator's true time. That is in the past if it has no delay. */
  readonly dueMs: number
}

const endedStates = new Set([undefined, 'completed', 'cancelled', 'dead'])

export interface QueueRules {
  readonly keys: QueueKeys
  /** By how much a clock may be wrong. */
  readonly clockErrorMs: number
  /** The jobs whose `add` was acknowledged. Each must have written its fencing token to `effects/ID` once. */
  readonly acknowledged: ReadonlySet<string>
  readonly effects: string
}

export function checkQueueRules(log: CommittedLog, rules: QueueRules): InvariantViolation | undefined {
  const { keys, clockErrorMs, effects } = rules
  const openJobs = new Map<string, SeenJob>()
  const active = new Map<string, number>()
  const completed = new Set<string>()
  const violated = (message: string) => new InvariantViolation('queue-rules', message)
  for (const { change, timeMs } of log.commands) {
    const events = change?.events ?? []
    const started: KeyValue[] = []
    const tokensBefore = new Map(active)
    for (const event of events) {
      const key = event.type === 'put' ? event.kv.key : event.key
      const id = lastSegment(key)
      const job = jobIn(event, keys)
      if (key === `${keys.prefix}held/${id}`) {
        if (event.type === 'delete') active.delete(id)
        else if (event.kv.version === 1) started.push(event.kv)
      }
      if (key.startsWith(`${keys.prefix}job/`) && endedStates.has(job?.state)) openJobs.delete(id)
      else if (event.type === 'put' && !openJobs.has(id)) {
        const hasBody = key === keys.of('inbox', id) || key === `${keys.prefix}body/${id}`
        const body = hasBody ? textFromBytes(event.kv.value) : job?.body
        if (typeof body === 'string') openJobs.set(id, seenJob(body, event.kv, timeMs))
      }
      if (event.type !== 'put' || !key.startsWith(effects)) continue
      if (event.kv.version > 1)
        return violated(`job ${id} took effect ${event.kv.version} times instead of once`)
      if (tokensBefore.get(id) !== Number(textFromBytes(event.kv.value)))
        return violated(`job ${id} was completed by a worker that had lost it`)
      completed.add(id)
    }
    for (const { key, createRevision } of started) {
      const id = lastSegment(key)
      const wrong = wrongStart(id, openJobs, active, timeMs + clockErrorMs)
      if (wrong !== undefined) return violated(`job ${id} started ${wrong}`)
      active.set(id, createRevision)
    }
  }
  const lost = [...rules.acknowledged].find((id) => !completed.has(id))
  return lost === undefined ? undefined : violated(`job ${lost} was acknowledged, but never completed`)
}

function jobIn(event: WatchEvent, { prefix }: QueueKeys): Job | undefined {
  if (event.type !== 'put' || !event.kv.key.startsWith(`${prefix}job/`)) return undefined
  return decodeJob(lastSegment(event.kv.key), textFromBytes(event.kv.value))
}

function seenJob(body: string, kv: KeyValue, timeMs: number): SeenJob {
  const { key = '', notBeforeMs = 0, atMs, after = [] } = headerIn(body)
  return {
    key,
    order: kv.modRevision,
    isFromInbox: kv.key.includes('/inbox/'),
    calledAt: Number(dataTextIn(body)),
    after,
    notBeforeMs,
    // A store that hung may have written the job long after it was added.
    dueMs: Math.min(notBeforeMs - epochMs, timeMs + notBeforeMs - atMs),
  }
}

function wrongStart(
  id: string,
  jobs: ReadonlyMap<string, SeenJob>,
  active: ReadonlyMap<string, number>,
  latestMs: number,
): string | undefined {
  const job = jobs.get(id)
  if (job === undefined) return 'without having been added'
  if (latestMs < job.dueMs) return `at least ${job.dueMs - latestMs} ms early`
  for (const [name, other] of jobs) {
    if (job.after.includes(name)) return `before the end of ${name}, which it waits for`
    if (job.key === '' || other.key !== job.key) continue
    if (active.has(name)) return `while ${name} of its key ${job.key} was running`
    // A transaction that commits during an `add` is concurrent with it: either may come first.
    const isFirst =
      other.isFromInbox && !job.isFromInbox ? other.order <= job.calledAt : other.order < job.order
    if (isFirst && other.notBeforeMs === 0 && job.notBeforeMs === 0)
      return `before ${name} of its key ${job.key}, which was added first`
  }
  return undefined
}

/** Checks that at most `max` deliveries begin in any window of `perMs`. All the queue's keys count together. */
export function checkRate(
  log: CommittedLog,
  keys: QueueKeys,
  max: number,
  perMs: number,
): InvariantViolation | undefined {
  const active = `${keys.prefix}held/`
  const starts = log.commands.flatMap(({ change, timeMs }) =>
    (change?.events ?? [])
      .filter((event) => event.type === 'put' && event.kv.key.startsWith(active) && event.kv.version === 1)
      .map(() => timeMs),
  )
  const at = starts.findIndex((timeMs, i) => i >= max && timeMs - (starts[i - max] as number) < perMs)
  if (at < 0) return undefined
  const tookMs = (starts[at] as number) - (starts[at - max] as number)
  return new InvariantViolation(
    'queue-rules',
    `${max + 1} jobs of one key began within ${tookMs} ms, which exceeds the rate limit`,
  )
}
