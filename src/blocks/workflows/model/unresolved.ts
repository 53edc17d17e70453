// Finds a run's unresolved effects: steps that may have changed other systems, but were neither used nor compensated.
import type { World } from '../../../core/contracts/world.ts'
import { judgeFailure } from '../../../core/retries/judge-failure.ts'
import {
  hasEnded,
  isCommit,
  logFieldsOf,
  type RunRecord,
  type StepRecord,
  type UnresolvedEffect,
} from './run-record.ts'
import type { RunStatus } from './run-status.ts'

const maxCarried = 100

export function mayHaveEffect({ kind, state, attempts, failures, undo, isUncertain }: StepRecord): boolean {
  if (kind !== 'step') return false
  if (state === 'done') return true
  // A stored step may lack the flag. Its single failed attempt may then have been a clean `reject`.
  return (
    isUncertain ??
    (attempts > 1 || (attempts === 1 && (undo !== undefined || (state === 'open' && failures > 0))))
  )
}

/** Whether the step's only attempt was declined: by its own code, or by a service, as with a 402 or a 404. */
export function wasDeclined({ attempts, isDeclined, cause }: StepRecord): boolean {
  return attempts <= 1 && (isDeclined ?? ['fail', 'doubt'].includes(judgeFailure(cause).action))
}

/** The run's unresolved effects plus this unread signal. Each signal name is listed once. */
export function withUnreadSignal({ effects }: RunRecord, name = ''): readonly UnresolvedEffect[] {
  const { unresolved = [] } = effects
  const signals = unresolved.filter(({ reason }) => reason === 'unread-signal')
  if (signals.length >= maxCarried || signals.some((signal) => signal.name === name)) return unresolved
  return [...unresolved, { name, reason: 'unread-signal' }]
}

/** All unresolved effects, for a status. The record must have its whole history. */
export function unresolvedOf(record: RunRecord): UnresolvedEffect[] {
  return listOf(record, hasEnded(record) ? record.steps : [], record.status.state)
}

/** The effects that deserve a warning if the run ends in this state: steps with a compensation, and calls in doubt. */
export function alarmingOf(record: RunRecord, state: RunStatus['state']): UnresolvedEffect[] {
  const isDetached = (step: StepRecord): boolean =>
    step.kind === 'child' && step.state === 'open' && state === 'completed'
  // A failed run draws attention anyway. A stopped one looks fine, although its last request may have got through.
  const isStopped = state === 'terminated' || record.status.reason !== 'failed'
  const last = isStopped ? lastStepIfBusy(record) : undefined
  const isInDoubt = (step: StepRecord): boolean =>
    (step.effect === 'external' || (isStopped && step.kind === 'step')) &&
    (step.state !== 'done' || step === last) &&
    state !== 'completed'
  const steps = record.steps.filter(
    (step) => (step.undo !== undefined && !isDetached(step)) || isInDoubt(step),
  )
  return listOf(record, steps, state).slice(-maxCarried)
}

/** The last step of a run that was not waiting. Even if the step has succeeded, the run never used its result. */
function lastStepIfBusy({ steps }: RunRecord): StepRecord | undefined {
  if (steps.some(({ kind, state }) => kind !== 'step' && state === 'open')) return undefined
  const last = steps.findLast(
    ({ kind, attempts, role }) => kind !== 'step' || (attempts > 0 && role !== 'cleanup'),
  )
  // The run was waiting for a model's reply, and the application's own step had finished beside that.
  const awaitsModel = steps.some(({ effect, state }) => effect === 'none' && state === 'open')
  return awaitsModel && last?.effect === undefined ? undefined : last
}

export function warnOfUnresolved(world: World, path: string, effects: readonly UnresolvedEffect[]): void {
  if (effects.length === 0) return
  const unresolved = effects.map(({ name, reason }) => `${name} (${reason})`).join(', ')
  const areAll = (wanted: UnresolvedEffect['reason']): boolean =>
    effects.every(({ reason }) => reason === wanted)
  let why = 'the listed steps may have changed external systems without being compensated'
  if (areAll('unread-signal')) why = 'it did not read the listed signals'
  if (areAll('skipped-cleanup'))
    why = 'the listed cleanup did not run. Only workflow.defer outlasts a cancellation'
  const message = `a workflow ended with effects that may need a manual check: ${why}`
  world.logger.log('warn', message, { ...logFieldsOf(path), unresolved })
}

function listOf(
  record: RunRecord,
  steps: readonly StepRecord[],
  state: RunStatus['state'],
): UnresolvedEffect[] {
  const list = [...(record.effects.unresolved ?? [])]
  // The participants of a commit refuse late calls, and undo a commit through its prepare.
  if (isCommit(record) && state !== 'terminated') return list
  for (const step of steps) {
    const isHarmless = step.lock !== undefined || step.isInternal === true || step.effect === 'none'
    const reason = isHarmless ? undefined : reasonOf(step, state)
    if (reason !== undefined) list.push({ name: step.name, reason })
  }
  return list
}

function reasonOf(step: StepRecord, state: RunStatus['state']): UnresolvedEffect['reason'] | undefined {
  const { child, undo } = step
  // A child that was rolled back, or is bound to be, reports its own steps.
  const isChildLeft =
    child !== undefined && child.rollsBack !== true && (step.state !== 'failed' || step.isLost === true)
  if (!isChildLeft && !mayHaveEffect(step)) return undefined
  if (undo?.state === 'done') return step.isAbandoned === true ? 'unfinished' : undefined
  if (step.role === 'cleanup') return 'skipped-cleanup'
  if (state !== 'completed') return state === 'terminated' ? 'terminated' : 'no-compensation'
  if (step.isLost === true || step.isUnused === true) return 'lost-race'
  if (step.state === 'done') return undefined
  if (step.state === 'open') return 'unfinished'
  // A refusal is a clear answer. Once the function has handled it, it is part of the result.
  const isHandled = !isChildLeft && step.order !== undefined && step.isAbandoned !== true
  return isHandled && wasDeclined(step) ? undefined : 'failed'
}
