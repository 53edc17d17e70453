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
import { isWorkflow, queuedJob, type RunRecord } from '../model/run-record.ts'
import { commitKeepMs, usualKeepMs } from '../model/retention.ts'
import { checkedTags } from '../model/run-tags.ts'
import { storedInput } from '../model/stored-input.ts'
import { payloadBytesMax } from '../model/values.ts'
import { joined } from './ending.ts'

export interface WorkflowForm {
  readonly kind: RunRecord['kind']
  /** Where it starts. */
  readonly queue: string
  /** The handle's own `keepFor`. */
  readonly keepMs?: number | undefined
  /** The handle has the function, so its `keepFor` is the definition's. Absent where the function is Althing's own. */
  readonly isDefinition?: boolean | undefined
  readonly output?: ((id: string) => RunOutput) | undefined
  /** The caller of `newRecord` applies it, since a schema may be asynchronous. */
  readonly schema?: StandardSchema | undefined
  readonly signals?: ReadonlyMap<string, StandardSchema> | undefined
  /** Throws `invalid-argument`. */
  check?(input: unknown): void
}

/** Of each handle. A parent starts its child by it. */
export const workflowForms = new WeakMap<object, WorkflowForm>()

/** Throws `invalid-argument` or `too-large`. */
export function newRecord(
  world: World,
  form: WorkflowForm,
  input: unknown,
  options: Omit<StartOptions, 'id' | 'onEnd' | 'signal'>,
  parent?: RunRecord,
): RunRecord {
  const { key, tags, timeout, keepFor = form.keepMs, priority = parent?.priority } = options
  form.check?.(input)
  const atMs = world.clock.wallMs()
  const usual = isWorkflow(form) ? usualKeepMs : commitKeepMs
  const { notBeforeMs = atMs } = startTimeOf(options, atMs)
  const text = inputText('input', checkLoss('input', input), payloadBytesMax)
  const stored = form.schema && storedInput(form.schema, text)
  const isRaw = form.schema === undefined && form.isDefinition === false
  const secret = randomId(world, 16)
  const nonce = digestOf(secret).slice(0, secret.length)
  const record: RunRecord = {
    kind: form.kind,
    nonce,
    ...(form.isDefinition !== undefined && { seed: `${nonce}-${secret}` }),
    ...(isRaw && { isInputRaw: true }),
    queue: form.queue,
    hasOutput: form.output && true,
    atMs,
    input: text,
    ...((stored?.refusal ?? stored?.isUnjudged) !== undefined && { isInputUnchecked: true }),
    deadlineMs: timeout === undefined ? undefined : atMs + durationArgument('timeout', timeout, 1),
    keepMs: durationArgument('keepFor', keepFor === undefined ? (parent?.keepMs ?? usual) : keepFor, 1_000),
    ...openRetention(form, options, parent),
    state: 'running',
    steps: [],
    ...newTurn(world, key),
    tags: checkedTags(tags),
    priority: checkedPriority(priority) || undefined,
  }
  return notBeforeMs > atMs ? delayedUntil(world, record, notBeforeMs) : record
}

/** What lets a worker apply a later definition. */
function openRetention(
  { keepMs, isDefinition }: WorkflowForm,
  { keepFor }: Pick<StartOptions, 'keepFor'>,
  parent: RunRecord | undefined,
): Partial<RunRecord> {
  if (keepFor !== undefined || (keepMs !== undefined && isDefinition !== true)) return {}
  const inheritedKeepMs = parent && (parent.isKeepDefault === true ? 0 : parent.keepMs)
  return { isKeepUnset: true, inheritedKeepMs, isKeepDefault: !(keepMs ?? inheritedKeepMs) || undefined }
}

/** It gets its deadline and its turn once it is due. */
export function delayedUntil(world: World, record: RunRecord, dueMs: number): RunRecord {
  const { atMs, deadlineMs, timeoutMs = deadlineMs && deadlineMs - atMs } = record
  return { ...record, ...timerFor(world, dueMs), dueMs, timeoutMs, deadlineMs: undefined, job: undefined }
}

export function timerFor(world: World, dueMs: number): Pick<RunRecord, 'timer' | 'timerMs'> {
  return { timer: `due-${randomId(world, 16)}`, timerMs: dueMs }
}

/** A record that was made earlier, for a run that starts at this time. */
export function startingAt(record: RunRecord, atMs: number): RunRecord {
  return { ...record, atMs, deadlineMs: record.deadlineMs && record.deadlineMs - record.atMs + atMs }
}

const timeDigits = 12

/** Ids in time order share their index pages. Random ones touch a page each, which PostgreSQL logs whole after each checkpoint. */
export function generatedId(record: RunRecord): string {
  const { nonce, atMs } = record
  if (!isWorkflow(record)) return nonce
  return Math.floor(atMs).toString(16).padStart(timeDigits, '0') + nonce.slice(timeDigits)
}

/** The fields of a run that waits for its turn. Throws `invalid-argument`. */
export function newTurn(world: World, key: string | undefined): Pick<RunRecord, 'turn' | 'job'> | undefined {
  if (key === undefined) return undefined
  return { job: queuedJob, turn: { key: checkedName('key', key), job: `turn-${randomId(world, 16)}` } }
}

/** The jobs to commit with a new record. */
export function firstWake(
  { jobs, world }: Pick<RunParts, 'jobs' | 'world'>,
  path: string,
  record: RunRecord,
): Wake {
  const { queue, job, turn, priority, dueMs, timer } = record
  const wake = { queue, path, priority, isNewWork: true }
  if (dueMs === undefined || timer === undefined)
    return { ...wake, id: jobs.newId(), turn: job === queuedJob ? turn : undefined }
  return { ...wake, id: timer, delayMs: Math.max(0, dueMs - world.clock.wallMs()), isStartTimer: true }
}

/** A run without steps that takes this one's place, after `continueAsNew` or a restart. */
export function successorOf(world: World, record: RunRecord): RunRecord {
  const { kind, input, atMs, deadlineMs, keepMs, queue, run, parent, shared } = record
  const kept = { kind, input, atMs, deadlineMs, keepMs, queue, run, parent, shared }
  const { turn, tags, lineage, timeoutMs, priority, isKeepUnset, isKeepDefault, inheritedKeepMs } = record
  const { owner, startedBy, hasOutput, outputName } = record
  return {
    ...kept,
    ...{ owner, startedBy, hasOutput, outputName },
    ...{ turn, tags, lineage, timeoutMs, priority, isKeepUnset, isKeepDefault, inheritedKeepMs },
    isInputUnchecked: record.isInputUnchecked,
    nonce: randomId(world, 16),
    state: 'running',
    checkedFrom: 0,
    steps: [],
  }
}

const receiptMs = 86_400_000

/** Stores the record with its first jobs, unless its id is known. */
export function startOf({ world, jobs }: RunParts, path: string, record: RunRecord): RunCommit {
  const start: RunCommit = {
    expect: [
      { is: 'not-open', path },
      { is: 'not-ended', path },
    ],
    changes: [{ do: 'start', path, record }],
    wake: firstWake({ jobs, world }, path, record),
  }
  if (record.startedBy === undefined || record.owner === undefined) return start
  // An actor may deliver its start again. A receipt keeps that from bringing back a run that has been erased.
  return joined(start, onlyOnce(digestOf([path, record.owner.start]), world.clock.wallMs() + receiptMs))
}
