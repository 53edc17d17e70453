import { exactJson } from '../../../core/base/exact-json.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { jsonText } from '../model/json-text.ts'
import {
  type Attempts,
  pathOf,
  periodStartOf,
  placeOf,
  runNumberOf,
  type RunRecord,
  stateAnchorOf,
  stepNonceOf,
  type StepRecord,
  type StepTry,
  unanchored,
} from '../model/run-record.ts'
import { valueIn } from '../model/values.ts'
import { type WorkflowStatus, statusOf, type StepStatus } from '../model/workflow-status.ts'
import { fromFlatRun } from '../model/flat-run.ts'

/** Matches the tab by which stored JSON marks a date, a buffer or a collection. */
const typeMark = /(?:Z|Buffer)" ?\t|\[\t/

/** One step, wait or child in a workflow's history. */
export interface StepHistory extends StepStatus {
  readonly kind: StepRecord['kind']
  /** The start time, in Unix milliseconds. */
  readonly atMs: number
  /** The end time, in Unix milliseconds. */
  readonly endMs?: number
  /** How the step ended; `lost` means that it lost a race. Unlike `state`, this does not change on compensation. */
  readonly outcome?: 'done' | 'failed' | 'lost'
  /** The step's position in completion order. */
  readonly order?: number
  readonly result?: unknown
  /** The error of the last failed attempt, even if a later one succeeded. */
  readonly failure?: string
  /** Its last five attempts. Absent if none has failed. */
  readonly tries?: readonly StepTry[]
  /** The name, message, code and cause of the error with which the step failed for good. */
  readonly cause?: Readonly<Record<string, unknown>>
  /** The stack trace of the last failure of the step or its compensation. */
  readonly stack?: string
  /** The value of the step's last heartbeat. */
  readonly progress?: unknown
  readonly child?: { readonly name: string; readonly id: string }
}

/** A workflow's full history, with its input, results and timestamps. */
export interface WorkflowHistory extends Omit<WorkflowStatus, 'steps'> {
  readonly input?: unknown
  readonly result?: unknown
  /** The value last passed to `setState`. */
  readonly published?: unknown
  /** The stack trace of the error that rolled back, parked or suspended the workflow. */
  readonly stack?: string
  readonly parent?: { readonly name: string; readonly id: string }
  /** The actor or parent workflow that started it. */
  readonly startedBy?: { readonly kind: 'actor' | 'workflow'; readonly name: string; readonly id: string }
  /** How often it was resumed after its end. Absent if never. */
  readonly resumes?: number
  /** The run number. It starts at 1, and each `continueAsNew` increments it. So does replacing an ended run. */
  readonly run: number
  readonly patches: readonly string[]
  readonly steps: readonly StepHistory[]
  /** Internal data for `replayWorkflow`. */
  readonly replay: {
    readonly seed: string
    readonly startMs: number
    readonly checkedFrom: number
    readonly isFinal: boolean
    /** How many calls of each guard in a loop have returned false. */
    readonly guards?: Readonly<Record<string, number>>
    readonly isInputUnchecked?: boolean
    readonly isInputRaw?: boolean
    readonly quirks?: Readonly<Record<string, unknown>>
    readonly draws?: Readonly<Record<string, Pick<StepRecord, 'draws' | 'drawn'>>>
    /** By index: what a step has sent, and its part in a handler, a condition or a cleanup. */
    readonly traits?: Readonly<Record<string, Partial<StepRecord>>>
    readonly state?: { readonly text: string; readonly at: number }
    readonly accepted?: readonly (readonly [string, string])[]
    /** The stored text of the input and step results that hold dates or collections, which a history saved as JSON would lose. */
    readonly dated?: Readonly<Record<string, string>>
  }
}

export function historyOf(path: string, record: RunRecord): WorkflowHistory {
  const status = statusOf(path, record)
  const { parent } = record.origin
  const { patches = [], checkedFrom = record.steps.length } = record.replay
  const guards = patches.flatMap(([name, , calls]) => (calls === undefined ? [] : [[name, calls] as const]))
  const { marks: _, ...quirks } = record.quirks ?? {}
  const drawing = record.steps.filter(({ draws, drawn }) => draws ?? drawn)
  return {
    ...status,
    input: valueIn(record.input.text),
    result: valueIn(record.status.result),
    published: valueIn(record.output.state),
    stack: record.status.bug?.stack ?? record.status.stack,
    parent: parent && placeOf(parent.path),
    startedBy: parent ? { kind: 'workflow', ...placeOf(parent.path) } : record.origin.startedBy,
    resumes: record.repair.resumed?.times,
    run: runNumberOf(record),
    patches: patches.map(([name]) => name),
    steps: record.steps.map((step, i) => stepHistory(step, status.steps[i] as StepStatus)),
    replay: {
      seed: record.identity.seed ?? stepNonceOf(record),
      startMs: periodStartOf(record),
      checkedFrom,
      isFinal: record.status.isFinal === true || record.replay.finalAt !== undefined,
      draws: Object.fromEntries(drawing.map(({ index, draws, drawn }) => [index, { draws, drawn }])),
      ...datedValues(record),
      ...factsIn(record),
      ...(guards.length > 0 && { guards: Object.fromEntries(guards) }),
      ...(record.input.isUnchecked && { isInputUnchecked: true }),
      ...(record.input.isRaw && { isInputRaw: true }),
      ...(record.quirks && { quirks }),
    },
  }
}

function factsIn(record: RunRecord): Pick<WorkflowHistory['replay'], 'traits' | 'state' | 'accepted'> {
  const { steps, output, code } = record
  const traits = steps
    .filter(({ sent, handles, role }) => (sent ?? handles ?? role) !== undefined)
    .map(({ index, sent, handles, isHandled, role, isUncertain }) => {
      return [index, { sent, handles, isHandled, role, isUncertain }] as const
    })
  return {
    ...(traits.length > 0 && { traits: Object.fromEntries(traits) }),
    ...(output.state !== undefined && { state: { text: output.state, at: stateAnchorOf(record) } }),
    ...(code.accepted && { accepted: code.accepted }),
  }
}

function datedValues({ input, steps }: RunRecord): Pick<WorkflowHistory['replay'], 'dated'> {
  const dated: Record<string, string> = {}
  for (const [place, text] of [
    ['input', input.text] as const,
    ...steps.map(({ result }) => result).entries(),
  ])
    if (text !== undefined && typeMark.test(text)) dated[place] = text
  return Object.keys(dated).length === 0 ? {} : { dated }
}

/** A history that was saved as JSON. A replay needs no `runState`. */
export type SavedHistory = Omit<WorkflowHistory, 'runState'> & Partial<Pick<WorkflowHistory, 'runState'>>

/** Rebuilds a running workflow from a saved history, for a replay. Throws `invalid-argument`. */
export function recordOf(history: SavedHistory): RunRecord {
  if (!Array.isArray(history?.steps) || typeof history.replay?.seed !== 'string')
    throw invalidArgument('history', typeof history, "the result of a workflow's history(id)")
  const { seed, startMs, checkedFrom, isFinal, dated, quirks, guards = {}, state: published } = history.replay
  const steps = history.steps.map((step: StepHistory, index) => stepRecordOf(step, index, history.replay))
  return fromFlatRun({
    kind: 'saga',
    state: 'running',
    nonce: seed,
    isInputRaw: history.replay.isInputRaw || undefined,
    atMs: startMs,
    keepMs: 0,
    queue: '',
    checkedFrom,
    steps,
    quirks: quirks && { ...quirks, marks: {} },
    isFinal,
    input: dated?.['input'] ?? jsonText('input', history.input, Infinity),
    version: history.version,
    accepted: history.replay.accepted,
    shared: published?.text ?? (exactJson(history.published) || undefined),
    sharedAt: published?.at ?? unanchored,
    patches: history.patches.map((name) => [name, 0, Object.hasOwn(guards, name) ? guards[name] : 0]),
  })
}

function stepRecordOf(
  step: StepHistory,
  index: number,
  { dated, draws, traits }: SavedHistory['replay'],
): StepRecord {
  const { name, kind, atMs, endMs, order, outcome, attempts, child } = step
  const state: Attempts['state'] = outcome === 'lost' ? 'failed' : (outcome ?? 'open')
  const times = { atMs, endMs, order }
  const ending = {
    state,
    isLost: outcome === 'lost',
    result: dated?.[index] ?? jsonText('result', step.result, Infinity),
    error: step.failure,
    cause: step.cause,
    child: child && ({ path: pathOf(child.name, child.id), mail: '', state: 'ended' } as const),
  }
  return {
    name,
    kind,
    index,
    attempts,
    failures: 0,
    ...times,
    ...ending,
    ...draws?.[index],
    ...traits?.[index],
  }
}

function stepHistory(step: StepRecord, status: StepStatus): StepHistory {
  const { kind, atMs, endMs, order, state, undo, child } = step
  const endState = state === 'open' ? undefined : state
  return {
    ...status,
    ...{ kind, atMs, endMs, order },
    outcome: step.isLost === true ? 'lost' : endState,
    result: valueIn(step.result),
    tries: step.tries?.map((each, i, all) => (i === all.length - 1 ? { endMs, ...each } : each)),
    failure: step.error,
    cause: step.cause,
    stack: undo?.stack ?? step.stack,
    progress: valueIn(step.progress),
    child: child && placeOf(child.path),
  }
}
