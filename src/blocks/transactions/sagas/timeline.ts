import { invalidArgument } from '../../../core/contracts/errors.ts'
import { inputText } from '../json-text.ts'
import {
  type Effort,
  placeOf,
  type SagaRecord,
  type StepRecord,
  stepNonceOf,
  valueIn,
} from './saga-record.ts'
import { type SagaStatus, statusOf, type StepStatus } from './saga-status.ts'

export interface StepHistory extends StepStatus {
  readonly kind: StepRecord['kind']
  readonly atMs: number
  readonly endMs?: number
  /** What the function got from it, and as the how-manyth outcome. A compensation changes `state`, but not these. */
  readonly outcome?: 'done' | 'failed' | 'lost'
  readonly order?: number
  readonly result?: unknown
  /** Of its last failed attempt, even if a later one succeeded. */
  readonly failure?: string
  /** Of the last failure of the step or of its compensation. */
  readonly stack?: string
  /** Of its last heartbeat. */
  readonly progress?: unknown
  readonly child?: { readonly name: string; readonly id: string }
}

export interface SagaHistory extends Omit<SagaStatus, 'steps'> {
  readonly input?: unknown
  readonly result?: unknown
  /** Of `setState`. */
  readonly published?: unknown
  /** Of the error that has undone, parked or suspended it. */
  readonly stack?: string
  readonly parent?: { readonly name: string; readonly id: string }
  /** 1, and one more with each `continueAsNew`. */
  readonly run: number
  readonly patches: readonly string[]
  readonly steps: readonly StepHistory[]
  /** What `replaySaga` needs beside the steps. */
  readonly replay: {
    readonly seed: string
    readonly startMs: number
    readonly checkedFrom: number
    readonly isFinal: boolean
  }
}

export function historyOf(path: string, record: SagaRecord): SagaHistory {
  const status = statusOf(path, record)
  const { parent, run, patches = [], checkedFrom = record.steps.length } = record
  return {
    ...status,
    input: valueIn(record.input),
    result: valueIn(record.result),
    published: valueIn(record.shared),
    stack: record.bug?.stack ?? record.stack,
    parent: parent && placeOf(parent.path),
    run: run?.number ?? 1,
    patches: patches.map(([name]) => name),
    steps: record.steps.map((step, i) => stepHistory(step, status.steps[i] as StepStatus)),
    replay: {
      seed: record.seed ?? stepNonceOf(record),
      startMs: run?.atMs ?? record.atMs,
      checkedFrom,
      isFinal: record.isFinal === true || record.finalAt !== undefined,
    },
  }
}

/** A running saga with these steps. Throws `invalid-argument`. */
export function recordOf(history: SagaHistory): SagaRecord {
  if (!Array.isArray(history?.steps) || typeof history.replay?.seed !== 'string')
    throw invalidArgument('history', typeof history, "the result of a saga's history(id)")
  const { seed, startMs, checkedFrom, isFinal } = history.replay
  const steps = history.steps.map((step: StepHistory, index): StepRecord => {
    const { name, kind, atMs, endMs, order, outcome, attempts } = step
    const state: Effort['state'] = outcome === 'lost' ? 'failed' : (outcome ?? 'open')
    const ending = {
      state,
      isLost: outcome === 'lost',
      result: inputText('result', step.result),
      error: step.failure,
    }
    return { name, kind, index, atMs, endMs, order, attempts, failures: 0, ...ending }
  })
  return {
    ...{
      kind: 'saga',
      state: 'running',
      nonce: seed,
      atMs: startMs,
      keepMs: 0,
      queue: '',
      checkedFrom,
      steps,
    },
    isFinal,
    input: inputText('input', history.input),
    patches: history.patches.map((name) => [name, 0]),
  }
}

function stepHistory(step: StepRecord, status: StepStatus): StepHistory {
  const { kind, atMs, endMs, order, state, undo, child } = step
  return {
    ...status,
    ...{ kind, atMs, endMs, order },
    outcome: step.isLost === true ? 'lost' : state === 'open' ? undefined : state,
    result: valueIn(step.result),
    failure: step.error,
    stack: undo?.stack ?? step.stack,
    progress: valueIn(step.progress),
    child: child && placeOf(child.path),
  }
}
