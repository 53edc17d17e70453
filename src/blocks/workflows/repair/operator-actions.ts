// Cancels, retries, skips and terminates runs from outside their workers. Each commit requires the run as it was
// read. If a task wrote first, the action reads again; if the action wins, the task starts over.
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { inChunks } from '../../../core/messages/in-chunks.ts'
import { statusOf } from '../model/workflow-status.ts'
import { hasOpenParent, joined, toParent } from '../commits/ending.ts'
import { requireKey } from '../storage/value-coders.ts'
import { History } from '../model/history.ts'
import { Lifecycle } from '../model/lifecycle.ts'
import { RunInbox } from '../commits/run-inbox.ts'
import type { RunParts } from '../commits/run-parts.ts'
import {
  awaitsRepair,
  type Child,
  endedRecord,
  hasEnded,
  logFieldsOf,
  mayBeCancelled,
  type ResumeChoices,
  type RunRecord,
  type StepRecord,
} from '../model/run-record.ts'
import { alarmingOf, warnOfUnresolved } from '../model/unresolved.ts'
import { countWorkflow } from '../commits/workflow-trace.ts'
import { ifUnchanged, type RunChange, type RunHead, type RunStore } from '../storage/run-store.ts'
import { wasCancelled } from './late-requests.ts'
import { type CancelReason, isOwnText, terminationTexts } from '../model/run-status.ts'

/** Whether the action changed anything, or `undefined` if there is no such run. */
type Outcome = Promise<boolean | undefined>

/** What the runs that one call of `terminate` ends have in common. */
interface Termination {
  readonly options: CallOptions | undefined
  unresolvedChildren: number
}

const childrenWarning =
  'the children of a terminated workflow have effects that may need a manual check; search for the state unresolved'

/** After this many lost races, the run's task is interrupted. Its steps may end faster than we can read and write. */
const conflictsBeforeStop = 3
const childrenAtOnce = 32
/** Begins the id of the job that tells a worker of a termination. */
export const terminatedJobPrefix = 'terminated-'

export async function interruptTask({ jobs, ownTasks }: RunParts, run: RunHead): Promise<void> {
  const { queue, job } = run.record.dispatch
  await ownTasks?.interrupt(run)
  if (job !== undefined) await jobs.interrupt(queue, job)
}

/** Requests a rollback if `mayCancel` allows it. Returns `undefined` if the run is not open or not the one meant. */
async function cancelOpen(
  parts: RunParts,
  path: string,
  reason: CancelReason,
  mayCancel: (record: RunRecord) => boolean | undefined,
  options?: CallOptions,
): Outcome {
  for (let conflicts = 0; ; conflicts++) {
    const run = await parts.runs.head(path, options)
    if (run === undefined || hasEnded(run.record)) return undefined
    const { record } = run
    const isAllowed = mayCancel(record)
    if (isAllowed !== true) return isAllowed
    if (conflicts >= conflictsBeforeStop) await interruptTask(parts, run)
    if (await commitAndWake(parts, run, { do: 'cancel', path, reason }, options)) return true
  }
}

/** With `isForced`, this also cancels past the point of no return, unless that is a commit protocol's decision. */
export async function cancel(
  parts: RunParts,
  path: string,
  isForced: boolean,
  options?: CallOptions,
): Outcome {
  const mayCancel = (record: RunRecord): boolean | undefined =>
    awaitsRepair(record) ? undefined : mayRollBack(record, isForced)
  const isCancelled = await cancelOpen(parts, path, 'cancelled', mayCancel, options)
  if (isCancelled !== undefined) return isCancelled
  // A signal may have started the next run meanwhile.
  const run = await parts.runs.head(path, options)
  if (run === undefined) return undefined
  const { record } = run
  if (!awaitsRepair(record) || (await wasCancelled(parts.runs, run, options))) return false
  const isNoted = await parts.runs.commit(ifUnchanged(run, { do: 'note-cancel', run }), options)
  if (!isNoted) return await cancel(parts, path, isForced, options)
  // The result `true` would promise a rollback, which a terminated run never gets.
  return record.status.state !== 'terminated'
}

/** What {@link cancel} would resolve with. It changes nothing. */
export async function wouldCancel(runs: RunStore, run: RunHead, isForced: boolean): Promise<boolean> {
  const { record } = run
  if (!awaitsRepair(record)) return mayRollBack(record, isForced)
  return record.status.state !== 'terminated' && !(await wasCancelled(runs, run))
}

function mayRollBack(record: RunRecord, isForced: boolean): boolean {
  return mayBeCancelled(record) || (isForced && record.status.state === 'running' && record.kind === 'saga')
}

/** Resolves with whether the child is certain to roll back, or `undefined` if it is not open and so sends no end. */
export async function cancelChild(parts: RunParts, { path, mail }: Child): Outcome {
  let isRollingBack = false
  const mayCancel = (record: RunRecord): boolean | undefined => {
    isRollingBack = record.status.state === 'compensating'
    return record.origin.parent?.mail === mail ? mayBeCancelled(record) : undefined
  }
  const isCancelled = await cancelOpen(parts, path, 'parent-cancelled', mayCancel)
  return isCancelled === undefined ? undefined : isCancelled || isRollingBack
}

export function retry(
  parts: RunParts,
  path: string,
  options?: CallOptions,
  choices?: ResumeChoices,
): Outcome {
  return changeRun(parts, path, options, (lifecycle, { record }) => {
    if (!statusOf(path, record).actions.includes('retry')) return false
    lifecycle.retry(choices)
    return 'retried'
  })
}

export function accept(parts: RunParts, path: string, options?: CallOptions): Outcome {
  return changeRun(parts, path, options, (lifecycle) => lifecycle.accept())
}

/** `result` is JSON text. Without a `name`, this skips the parked step, or else the bug that has suspended the run. */
export async function skip(
  parts: RunParts,
  path: string,
  { name, result }: { readonly name: string | undefined; readonly result: string },
  options?: CallOptions,
): Outcome {
  if (result !== '') await requireKey(parts.encryption)
  return await changeRun(parts, path, options, (lifecycle, history) =>
    lifecycle.skip(result, name === undefined ? undefined : stepNamed(history.record, name)),
  )
}

/** Ends a run and its children at once, without compensation. One warning covers the effects of all descendants. */
export async function terminate(
  parts: RunParts,
  path: string,
  reason: string,
  options?: CallOptions,
): Outcome {
  const termination = { options, unresolvedChildren: 0 }
  try {
    return await terminateRun(parts, path, reason, termination)
  } finally {
    const { unresolvedChildren: children } = termination
    if (children > 0) parts.world.logger.log('warn', childrenWarning, { ...logFieldsOf(path), children })
  }
}

/** With `mail`, it ends the run only if that is the child with this id. */
async function terminateRun(
  parts: RunParts,
  path: string,
  reason: string,
  termination: Termination,
  mail?: string,
): Outcome {
  const { options } = termination
  const { runs, jobs, world } = parts
  for (;;) {
    const run = await runs.read(path, options)
    if (run === undefined) return undefined
    const { record } = run
    if (mail !== undefined && record.origin.parent?.mail !== mail) return false
    // An earlier call may have failed before it reached the children.
    if (record.status.state === 'terminated') await terminateChildren(parts, record, termination)
    if (hasEnded(record)) return false
    const { owner, parent } = record.origin
    const sendsValues = owner !== undefined || (parent !== undefined && record.status.cause !== undefined)
    if (sendsValues || !isOwnText(reason)) await requireKey(parts.encryption)
    await interruptTask(parts, run)
    const inbox = new RunInbox(parts, path)
    await inbox.read()
    const tellsParent = await hasOpenParent(parts, record)
    const end = new Lifecycle(new History(run), world).end({
      state: 'terminated',
      error: reason,
      reason: mail === undefined ? 'terminated' : 'parent-terminated',
    })
    const unread = inbox.unread.filter(
      ([id, { signal = '' }]) => id !== '' || !record.signals.taken?.includes(signal),
    )
    const ending = ifUnchanged(run, { do: 'end', run, end, inbox: 'clear', unread })
    if (!(await runs.commit(joined(ending, tellsParent ? toParent(parts, record, end) : {}), options)))
      continue
    countWorkflow(path, endedRecord(record, end))
    if (mail === undefined) warnOfUnresolved(world, path, alarmingOf(record, 'terminated'))
    else if (end.status.hasUnresolved === true) termination.unresolvedChildren += 1
    const { queue, timer, timerMs, priority } = record.dispatch
    if (timer !== undefined && timerMs !== undefined) await jobs.remove(queue, timer)
    await terminateChildren(parts, record, termination)
    // Only a worker has the code, and can list the steps in its `finally` blocks.
    if (record.kind === 'saga' && record.steps.length > 0)
      await runs.commit({ wake: { queue, path, priority, id: terminatedJobPrefix + jobs.newId() } }, options)
    return true
  }
}

async function terminateChildren(
  parts: RunParts,
  { steps }: RunRecord,
  termination: Termination,
): Promise<void> {
  for (const some of inChunks(runningChildren(steps), () => 1, { bytesMax: childrenAtOnce }))
    await Promise.all(
      some.map(({ path, mail }) => terminateRun(parts, path, terminationTexts.byParent, termination, mail)),
    )
}

export function runningChildren(steps: readonly StepRecord[]): Child[] {
  return steps.flatMap(({ child }) => (child === undefined || child.state === 'ended' ? [] : [child]))
}

export function stepNamed({ steps }: RunRecord, name: string): StepRecord {
  const step = steps.find((each) => each.name === name)
  if (step !== undefined) return step
  const some = steps.slice(-5).map((each) => each.name)
  const examples = some.length > 0 ? `, such as ${some.join(', ')}` : ''
  throw invalidArgument('step', name, `a step that the workflow has reached${examples}`)
}

/** Stores what `decide` changes in an open run, and wakes the run. */
export async function changeRun(
  parts: RunParts,
  path: string,
  options: CallOptions | undefined,
  decide: (lifecycle: Lifecycle, history: History) => boolean | 'interrupt' | 'retried',
): Outcome {
  for (let conflicts = 0; ; conflicts++) {
    const run = await parts.runs.read(path, options)
    if (run === undefined) return undefined
    const history = new History(run)
    const decision = !hasEnded(run.record) && decide(new Lifecycle(history, parts.world), history)
    if (decision === false) return false
    if (decision === 'interrupt' || conflicts >= conflictsBeforeStop) await interruptTask(parts, run)
    if (await commitAndWake(parts, run, { do: 'save', run, isRetried: decision === 'retried' }, options))
      return true
  }
}

function commitAndWake(
  { runs, jobs }: RunParts,
  run: RunHead,
  changeRun: RunChange,
  options: CallOptions | undefined,
): Promise<boolean> {
  const { queue, priority } = run.record.dispatch
  const wake = { queue, path: run.path, id: jobs.newId(), priority }
  return runs.commit({ ...ifUnchanged(run, changeRun), wake }, options)
}
