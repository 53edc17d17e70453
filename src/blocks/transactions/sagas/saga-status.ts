import { nameOfSegment } from '../../../core/block/names.ts'
import { mayBeCancelled, type SagaRecord, type StepRecord } from './saga-record.ts'

export const stepStates = [
  'running',
  'retrying',
  'waiting',
  'done',
  'failed',
  'undoing',
  'undone',
  'dropped',
] as const
const openStates: readonly string[] = ['running', 'retrying', 'waiting', 'undoing']
export const sagaActions = ['cancel', 'retry', 'skip'] as const

export interface StepStatus {
  readonly name: string
  readonly state: (typeof stepStates)[number]
  readonly attempts: number
  /** Its last answer, if that was no success. */
  readonly error?: string
  readonly dueMs?: number
}

export interface SagaStatus extends Pick<SagaRecord, 'kind' | 'state' | 'atMs' | 'error' | 'parked'> {
  readonly name: string
  readonly id: string
  /** Absent while it can still go either way. */
  readonly decision?: 'commit' | 'abort'
  /** In a commit, each is one call to one party. */
  readonly steps: readonly StepStatus[]
  /** The names of those that it is at. */
  readonly openSteps: readonly string[]
  /** What an operator can do without breaking a guarantee. `skip` says that the parked work was done by hand. */
  readonly actions: readonly (typeof sagaActions)[number][]
}

/** Inputs and results are left out: they may hold what an operator should not see. */
export function statusOf(path: string, record: SagaRecord): SagaStatus {
  const { kind, state, atMs, error } = record
  const parked = record.parked ?? (state === 'running' ? record.bug?.text : undefined)
  const [name = '', id = ''] = path.split('/').map(nameOfSegment)
  const isForward = state === 'running' || state === 'completed'
  const steps = record.steps.map((step) => stepStatus(step, record))
  const isFailing = steps.some((step) => step.error !== undefined && step.dueMs !== undefined)
  const isSafe = {
    cancel: mayBeCancelled(record),
    retry: parked !== undefined || isFailing,
    skip: parkedStep(record) !== undefined,
  }
  const decision = mayBeCancelled(record) ? undefined : isForward ? 'commit' : 'abort'
  return {
    name,
    id,
    kind,
    state,
    atMs,
    error,
    parked,
    decision,
    steps,
    openSteps: steps.filter((step) => openStates.includes(step.state)).map((step) => step.name),
    actions: sagaActions.filter((action) => isSafe[action]),
  }
}

export function parkedStep({ steps, parked, state }: SagaRecord): StepRecord | undefined {
  return steps.findLast(
    (step) =>
      (state === 'running' ? step : step.undo)?.state === 'open' && parked?.startsWith(`${step.name}: `),
  )
}

function stepStatus(step: StepRecord, record: SagaRecord): StepStatus {
  const { name, undo } = step
  const effort = undo !== undefined && (undo.attempts > 0 || undo.state === 'done') ? undo : step
  const { attempts, error, dueMs } = effort
  if (effort.state === 'done') return { name, attempts, state: effort === undo ? 'undone' : 'done' }
  if (effort.state === 'failed') return { name, attempts, error, state: 'failed' }
  if (effort === undo) return { name, attempts, error, dueMs, state: 'undoing' }
  if (record.state !== 'running') return { name, attempts, error, state: 'dropped' }
  return {
    name,
    attempts,
    error,
    dueMs,
    state: step.kind !== 'step' ? 'waiting' : error === undefined ? 'running' : 'retrying',
  }
}
