import type { RunOutput } from '../../../core/block/run-output.ts'
import { checkLoss } from '../../../core/contracts/check-loss.ts'
import { checkedName, randomId } from '../../../core/block/names.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import type { World } from '../../../core/contracts/world.ts'
import { checkedPriority } from '../../../core/messages/message.ts'
import { startTimeOf } from '../../../core/messages/start-time.ts'
import type { StandardSchema } from '../../../core/schemas/standard-schema.ts'
import { inputText } from '../model/json-text.ts'
import type { StartOptions } from './start-options.ts'
import { digestOf } from '../../../core/block/digest.ts'
import type { Wake } from '../storage/run-jobs.ts'
import { onlyOnce, type RunCommit } from '../storage/run-store.ts'
import type { RunParts } from './run-parts.ts'
import { isWorkflow, queuedJob, type RunRecord, type RunUpdate, updated } from '../model/run-record.ts'
import { commitKeepMs, usualKeepMs } from '../model/retention.ts'
import { checkedTags } from '../model/run-tags.ts'
import { storedInput } from '../model/stored-input.ts'
import { payloadBytesMax } from '../model/values.ts'
import { joined } from './ending.ts'

/** What a starter knows about a workflow: enough to build the record of a new run. */
export interface WorkflowForm {
  readonly kind: RunRecord['kind']
  /** The queue of the run's first job. */
  readonly queue: string
  /** The handle's own `keepFor`. */
  readonly keepMs?: number | undefined
  /** True if the handle has the function, and so the definition's `keepFor`. Absent for Althing's own functions. */
  readonly isDefinition?: boolean | undefined
  /** The version with which its runs begin. Without it, the first worker decides. */
  readonly version?: number | undefined
  readonly output?: ((id: string) => RunOutput) | undefined
  /** The caller of `newRecord` applies it, since a schema may be asynchronous. */
  readonly schema?: StandardSchema | undefined
  readonly signals?: ReadonlyMap<string, StandardSchema> | undefined
  /** Checks an input. Throws `invalid-argument`. */
  check?(input: unknown): void
}

/** The form of a `Workflow` handle, from which a parent starts it as a child. `undefined` for any other value. */
export function formOf(handle: unknown): WorkflowForm | undefined {
  return (handle as { readonly workflowForm?: WorkflowForm } | undefined)?.workflowForm
}

/** Builds the record of a new run. Throws `invalid-argument` or `too-large`. */
export function newRecord(
  world: World,
  form: WorkflowForm,
  input: unknown,
  options: Omit<StartOptions, 'id' | 'onEnd' | 'signal'>,
  parent?: RunRecord,
): RunRecord {
  const { key, tags, timeout, keepFor = form.keepMs, priority = parent?.dispatch.priority } = options
  form.check?.(input)
  const atMs = world.clock.wallMs()
  const defaultKeepMs = parent?.retention.keepMs ?? (isWorkflow(form) ? usualKeepMs : commitKeepMs)
  const { notBeforeMs = atMs } = startTimeOf(options, atMs)
  const text = inputText('input', checkLoss('input', input), payloadBytesMax)
  const stored = form.schema && storedInput(form.schema, text)
  // A handle without the definition does not know the schema, so the worker must apply that to the input.
  const isRaw = form.schema === undefined && form.isDefinition === false
  // The nonce appears in idempotency keys. It is a digest, so it does not reveal the secret that seeds random values.
  const secret = randomId(world, 16)
  const nonce = digestOf(secret).slice(0, secret.length)
  const isUnchecked = (stored?.refusal ?? stored?.isUnjudged) !== undefined
  const deadlineMs = timeout === undefined ? undefined : atMs + durationArgument('timeout', timeout, 1)
  const keepMs = durationArgument('keepFor', keepFor === undefined ? defaultKeepMs : keepFor, 1_000)
  const { job, turn } = newTurn(world, key) ?? {}
  const record: RunRecord = {
    kind: form.kind,
    status: { state: 'running' },
    identity: { nonce, seed: form.isDefinition === undefined ? undefined : `${nonce}-${secret}` },
    origin: {},
    input: { text, isRaw: isRaw || undefined, isUnchecked: isUnchecked || undefined },
    timing: { startMs: atMs, deadlineMs },
    retention: { keepMs, ...openRetention(form, options, parent) },
    tags: checkedTags(tags),
    dispatch: { queue: form.queue, job, turn, priority: checkedPriority(priority) || undefined },
    code: { version: form.version, isUndecided: (form.isDefinition === false && !isRaw) || undefined },
    replay: {},
    repair: {},
    signals: {},
    output: { hasStream: form.output && true },
    effects: {},
    steps: [],
  }
  return notBeforeMs > atMs ? delayedUntil(world, record, notBeforeMs) : record
}

/** Unless the starter has chosen `keepFor`, these fields let workers apply that of their definition. */
function openRetention(
  { keepMs, isDefinition }: WorkflowForm,
  { keepFor }: Pick<StartOptions, 'keepFor'>,
  parent: RunRecord | undefined,
): RunUpdate['retention'] {
  if (keepFor !== undefined || (keepMs !== undefined && isDefinition !== true)) return {}
  const inheritedMs = parent && (parent.retention.isDefault === true ? 0 : parent.retention.keepMs)
  return { isUnset: true, inheritedMs, isDefault: !(keepMs ?? inheritedMs) || undefined }
}

/** Delays the run's start. The run gets its deadline and its turn once it is due. */
export function delayedUntil(world: World, record: RunRecord, dueMs: number): RunRecord {
  return updated(record, {
    timing: { dueMs, timeoutMs: timeoutOf(record), deadlineMs: undefined },
    dispatch: { ...timerFor(world, dueMs), job: undefined },
  })
}

/** The `timeout` that the run was started with. */
export function timeoutOf({ timing: { startMs, deadlineMs, timeoutMs } }: RunRecord): number | undefined {
  return timeoutMs ?? (deadlineMs && deadlineMs - startMs)
}

export function timerFor(world: World, dueMs: number): RunUpdate['dispatch'] {
  return { timer: `due-${randomId(world, 16)}`, timerMs: dueMs }
}

/** Moves the start of a record that was made earlier to this time, and its deadline with it. */
export function startingAt(record: RunRecord, startMs: number): RunRecord {
  const { deadlineMs, startMs: madeMs } = record.timing
  return updated(record, { timing: { startMs, deadlineMs: deadlineMs && deadlineMs - madeMs + startMs } })
}

const timeDigits = 12

/** Generated ids sort by time, and so share index pages. PostgreSQL logs each touched page whole after a checkpoint. */
export function generatedId(record: RunRecord): string {
  const { nonce } = record.identity
  if (!isWorkflow(record)) return nonce
  return Math.floor(record.timing.startMs).toString(16).padStart(timeDigits, '0') + nonce.slice(timeDigits)
}

/** The `dispatch` fields of a run that waits for its key's turn. Throws `invalid-argument`. */
export function newTurn(world: World, key: string | undefined): RunUpdate['dispatch'] {
  if (key === undefined) return undefined
  return { job: queuedJob, turn: { key: checkedName('key', key), job: `turn-${randomId(world, 16)}` } }
}

/** The jobs to commit with a new record. */
export function firstWake(
  { jobs, world }: Pick<RunParts, 'jobs' | 'world'>,
  path: string,
  record: RunRecord,
): Wake {
  const { queue, job, turn, priority, timer } = record.dispatch
  const { dueMs } = record.timing
  const wake = { queue, path, priority, isNewWork: true }
  if (dueMs === undefined || timer === undefined)
    return { ...wake, id: jobs.newId(), turn: job === queuedJob ? turn : undefined }
  return { ...wake, id: timer, delayMs: Math.max(0, dueMs - world.clock.wallMs()), isStartTimer: true }
}

/** A run without steps that takes this one's place, after `continueAsNew` or a restart. */
export function successorOf(world: World, record: RunRecord): RunRecord {
  const { kind, identity, origin, input, timing, retention, dispatch, output, tags } = record
  return {
    kind,
    status: { state: 'running' },
    identity: { nonce: randomId(world, 16), period: identity.period },
    origin: { ...origin, isScheduled: undefined },
    input: { text: input.text, isUnchecked: input.isUnchecked },
    timing: { ...timing, dueMs: undefined },
    retention,
    dispatch: { queue: dispatch.queue, priority: dispatch.priority, turn: dispatch.turn },
    code: record.code,
    replay: { checkedFrom: 0 },
    repair: {},
    signals: { batches: record.signals.batches },
    output: {
      state: output.state,
      ownTags: output.ownTags,
      hasStream: output.hasStream,
      streamName: output.streamName,
    },
    effects: {},
    steps: [],
    tags,
  }
}

const receiptMs = 86_400_000

/** The commit that stores a new run with its first jobs. It is refused if the id already has a run. */
export function startOf({ world, jobs }: RunParts, path: string, record: RunRecord): RunCommit {
  const start: RunCommit = {
    expect: [
      { is: 'not-open', path },
      { is: 'not-ended', path },
    ],
    changes: [{ do: 'start', path, record }],
    wake: firstWake({ jobs, world }, path, record),
  }
  const { startedBy, owner } = record.origin
  if (startedBy === undefined || owner === undefined) return start
  // An actor may deliver its start again. A receipt keeps that from bringing back a run that has been erased.
  return joined(start, onlyOnce(digestOf([path, owner.start]), world.clock.wallMs() + receiptMs))
}
