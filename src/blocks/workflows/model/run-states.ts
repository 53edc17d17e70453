import { isFailing, statusOf } from './workflow-status.ts'
import { type Attempts, hasEnded, type RunRecord, type StepRecord } from './run-record.ts'
import { runStates } from './run-status.ts'
import { parkedReason } from './parked-work.ts'

/**
 * The states that you can search for. `open` matches all unfinished workflows. `parked` includes those suspended
 * by a programming error. `unresolved` matches ended workflows with effects that may need a manual check.
 * `failed` matches the `aborted` ones that an error rolled back, and not a cancellation or their `timeout`.
 */
export const searchStates = ['open', 'failing', 'parked', ...runStates, 'unresolved', 'failed'] as const

export type SearchState = (typeof searchStates)[number]

/** The states that a healthy run never has. The keys index only these. */
export const rareStates = {
  open: ['parked', 'failing', 'compensating'],
  ended: ['aborted', 'terminated', 'unresolved'],
} as const

export type RareState = (typeof rareStates)[keyof typeof rareStates][number]

export function isRare(state: string | undefined): state is RareState {
  return [...rareStates.open, ...rareStates.ended].some((each) => each === state)
}

export function rareStatesOf(record: RunRecord): RareState[] {
  const { state } = record.status
  const states: RareState[] = state === 'running' || state === 'completed' ? [] : [state]
  if (hasEnded(record)) return record.status.hasUnresolved === true ? [...states, 'unresolved'] : states
  if (parkedReason(record) !== undefined) return [...states, 'parked']
  const hasErrors = record.steps.some(({ error, undo }) => (error ?? undo?.error) !== undefined)
  return hasErrors && isFailing(statusOf('', record)) ? [...states, 'failing'] : states
}

export function isInState(record: RunRecord, state: SearchState): boolean {
  if (state === 'open') return !hasEnded(record)
  if (state === 'failed') return record.status.state === 'aborted' && record.status.reason === 'failed'
  return isRare(state) ? rareStatesOf(record).includes(state) : record.status.state === state
}

/** The step's compensation or the step itself, if an attempt may still change it. */
export function workInFlight(step: StepRecord): Attempts | undefined {
  if (step.undo?.state === 'open' && (step.undo.attempts > 0 || step.undo.isOverdue)) return step.undo
  return step.state === 'open' ? step : undefined
}

export const isSettled = (step: StepRecord): boolean => workInFlight(step) === undefined
