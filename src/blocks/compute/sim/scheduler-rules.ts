import { keys } from '../compute-keys.ts'
import type { RunRecord, TaskRecord, WorkerRecord } from '../records.ts'
import { dominantShare, noResources, resourceNames, type Resources, total } from '../resources.ts'
import { recordIn } from '../../../core/block/key-operations.ts'
import type { CommittedLog } from '../../../testing/invariants/committed-log.ts'
import { firstViolation, type InvariantViolation } from '../../../testing/invariants/violation.ts'

/** One value of a key, which it had at the revisions `from <= r < to`. The first value of a run is the task's start. */
interface Version<Value> {
  readonly id: string
  /** The worker's id, if the key is a run. */
  readonly worker: string
  readonly value: Value
  readonly isFirst: boolean
  readonly from: number
  to: number
}

interface History {
  readonly tasks: readonly Version<TaskRecord>[]
  readonly runs: readonly Version<RunRecord>[]
  readonly workers: readonly Version<WorkerRecord>[]
}

export interface SchedulerRules {
  /** The ids of the tasks that must each have written the key `effects + id` exactly once. */
  readonly acknowledged: ReadonlySet<string>
  readonly effects: string
  /** True if the policy is `fair`, with equal weights and without preemption. */
  readonly isFair: boolean
}

// Checks the scheduler's invariants on a simulation's log: each result counts once, no worker is overbooked, gangs
// start together, and tenants get fair shares (Ghodsi et al., NSDI 2011, section 4).
export function checkSchedulerRules(
  log: CommittedLog,
  rules: SchedulerRules,
): InvariantViolation | undefined {
  const history: History = {
    tasks: versions(log, keys.tasks),
    runs: versions(log, keys.runs),
    workers: versions(log, keys.workers),
  }
  const effects = versions(log, rules.effects)
  const name = 'scheduler-rules'
  return (
    firstViolation(name, effects, ({ id, isFirst }) =>
      isFirst ? undefined : `the result of task ${id} counted twice`,
    ) ??
    firstViolation(name, rules.acknowledged, (id) =>
      effects.some((each) => each.id === id) ? undefined : `task ${id} was never done`,
    ) ??
    firstViolation(
      name,
      history.runs.filter(({ isFirst }) => isFirst),
      (start) =>
        overbooking(history, start) ??
        brokenGang(history, start) ??
        (rules.isFair ? unfairness(history, start) : undefined),
    )
  )
}

function overbooking({ runs, workers }: History, start: Version<RunRecord>): string | undefined {
  const capacity = workers.find(({ id }) => id === start.worker)?.value.capacity ?? noResources
  const onWorker = valuesAt(runs, start.from).filter(({ worker }) => worker === start.worker)
  const promised = total(onWorker.map(({ value }) => value.needs))
  return isWithin(promised, capacity)
    ? undefined
    : `with task ${start.id}, worker ${start.worker} has more than it can hold`
}

function brokenGang({ runs, tasks }: History, start: Version<RunRecord>): string | undefined {
  const known = valuesAt(tasks, start.from)
  const gang = known.find(({ id }) => id === start.id)?.value.gang?.id
  const leftBehind = known.find(
    ({ id, value }) =>
      gang !== undefined &&
      value.gang?.id === gang &&
      !runs.some((run) => run.id === id && run.isFirst && run.from === start.from),
  )
  return leftBehind && `task ${start.id} started without ${leftBehind.id} of its gang`
}

/** Reports a start that overtook a higher priority, or a tenant with a smaller share, as far as the scheduler knew. */
function unfairness({ runs, tasks, workers }: History, start: Version<RunRecord>): string | undefined {
  const { asOf, tenant, needs } = start.value
  const task = valuesAt(tasks, asOf).find(({ id }) => id === start.id)?.value
  if (task === undefined || task.gang !== undefined) return undefined
  const startedThisRound = runs.filter(
    ({ isFirst, value, from }) => isFirst && value.asOf === asOf && from <= start.from,
  )
  const held = [...valuesAt(runs, asOf), ...startedThisRound]
  const capacity = total(valuesAt(workers, asOf).map(({ value }) => value.capacity))
  const shareOf = (whose: string, among: typeof held): number => {
    const own = among.filter(
      ({ value }) => value.tenant === whose && (value.stop ?? value.failure) === undefined,
    )
    return dominantShare(total(own.map(({ value }) => value.needs)), capacity)
  }
  // The log does not record the order of starts within a round, so use the share from before the round.
  const before = shareOf(tenant, valuesAt(runs, asOf))
  const overtaken = valuesAt(tasks, asOf).find(({ id, value }) => {
    const couldStart =
      (value.retry ?? value.near ?? value.gang) === undefined &&
      isWithin(value.needs, needs) &&
      held.every((run) => run.id !== id)
    return couldStart && (value.priority - task.priority || before - shareOf(value.tenant, held)) > 0
  })
  return (
    overtaken &&
    `task ${start.id} of ${tenant} started, though it was the turn of ${overtaken.id} of ${overtaken.value.tenant}`
  )
}

function versions<Value>(log: CommittedLog, prefix: string): Version<Value>[] {
  const all: Version<Value>[] = []
  const current = new Map<string, Version<Value>>()
  for (const { change, revision } of log.commands)
    for (const event of change?.events ?? []) {
      const key = event.type === 'put' ? event.kv.key : event.key
      const before = current.get(key)
      if (before !== undefined) before.to = Math.min(before.to, revision)
      if (event.type !== 'put' || !key.startsWith(prefix)) continue
      const [worker = '', id = ''] = key.split('/').slice(-2)
      const isFirst = event.kv.version === 1
      const version = { id, worker, value: recordIn<Value>(event.kv), isFirst, from: revision, to: Infinity }
      all.push(version)
      current.set(key, version)
    }
  return all
}

function valuesAt<Value>(all: readonly Version<Value>[], revision: number): Version<Value>[] {
  return all.filter(({ from, to }) => from <= revision && revision < to)
}

function isWithin(some: Resources, limit: Resources): boolean {
  return resourceNames.every((name) => some[name] <= limit[name])
}
