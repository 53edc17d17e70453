// What callers and operators do to a saga from outside. Each change is conditional on the record as it was read, so a pass that runs meanwhile starts over.
import { putJson, readKeys, recordIn, writtenAt } from '../../core/block/key-operations.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { CallOptions, KeyValue, Operation } from '../../core/contracts/store.ts'
import { inChunks } from '../../core/messages/in-chunks.ts'
import { prepareEnd } from './ending.ts'
import { type History, readSaga } from './history.ts'
import type { SagaParts } from './saga-parts.ts'
import {
  hasEnded,
  keys,
  mayBeCancelled,
  resetFailures,
  type SagaRecord,
  type StepRecord,
  unknownSaga,
} from './saga-record.ts'
import { parkedStep, statusOf } from './saga-status.ts'
import { indexedStatesOf, reindex } from './state-index.ts'
import { alarmingOf } from './unresolved.ts'

type Child = NonNullable<StepRecord['child']>

/** A saga whose steps end faster than this can read and write is stopped for a moment. */
const conflictsBeforeStop = 3
const childrenAtOnce = 32

export async function stopPass({ jobs }: SagaParts, { queue, job }: SagaRecord): Promise<void> {
  if (job !== undefined) await jobs.interrupt(queue, job)
}

/** `undefined`: it is not open, or not the one that was meant. */
async function cancelOpen(
  parts: SagaParts,
  path: string,
  reason: string,
  may: (record: SagaRecord) => boolean | undefined,
  options?: CallOptions,
): Promise<boolean | undefined> {
  for (let conflicts = 0; ; conflicts++) {
    const [kv] = await readKeys(parts.store, [keys.open + path], options)
    if (kv === undefined) return undefined
    const record = recordIn<SagaRecord>(kv)
    const isAllowed = may(record)
    if (isAllowed !== true) return isAllowed
    if (conflicts >= conflictsBeforeStop) await stopPass(parts, record)
    if (await write(parts, kv, record, [putJson(keys.cancels + path, reason)], options)) return true
  }
}

/** `isForced`: also past the point of no return, except where that is the decision of a commit. */
export async function cancel(
  parts: SagaParts,
  path: string,
  isForced: boolean,
  options?: CallOptions,
): Promise<boolean> {
  const may = (record: SagaRecord): boolean =>
    mayBeCancelled(record) || (isForced && record.state === 'running' && record.kind === 'saga')
  const isCancelled = await cancelOpen(parts, path, 'it was cancelled', may, options)
  if (isCancelled !== undefined) return isCancelled
  // A signal may have started the next run meanwhile.
  const [open, ended] = await readKeys(parts.store, [keys.open + path, keys.ended + path], options)
  if ((open ?? ended) === undefined) throw unknownSaga(path)
  return false
}

/** Whether the child is certain to roll back. `undefined`: it is not open, so no mail is still to come. */
export async function cancelChild(parts: SagaParts, { path, mail }: Child): Promise<boolean | undefined> {
  let isRollingBack = false
  const may = (record: SagaRecord): boolean | undefined => {
    isRollingBack = record.state === 'compensating'
    return record.parent?.mail === mail ? mayBeCancelled(record) : undefined
  }
  const isCancelled = await cancelOpen(parts, path, 'its parent cancelled it', may)
  return isCancelled === undefined ? undefined : isCancelled || isRollingBack
}

export function retry(parts: SagaParts, path: string, options?: CallOptions): Promise<boolean> {
  return change(parts, path, options, (history) => {
    const { record } = history
    if (!statusOf(path, record).actions.includes('retry')) return false
    const parked = parkedStep(record)
    if (parked?.state === 'failed' && record.state === 'running')
      reopen(history, parked, parts.world.clock.wallMs())
    // Thousands of failing steps would not fit in one transaction, so those in pages are reset as they are read.
    record.steps.forEach(resetFailures)
    record.retriedPages = record.pages
    return true
  })
}

/** `result` is JSON text. Without a name it means the parked step, or else the mismatch that has suspended the saga. */
export function skip(
  parts: SagaParts,
  path: string,
  { name, result }: { readonly name: string | undefined; readonly result: string },
  options?: CallOptions,
): Promise<boolean> {
  return change(parts, path, options, (history) => {
    const { record } = history
    const parked = parkedStep(record)
    const step = name === undefined ? parked : history.get(name)
    if (step === undefined && name !== undefined) throw unknownStep(record, name)
    if (step === undefined) {
      if (record.bug?.isMismatch !== true || record.state !== 'running') return false
      Object.assign(record, { checkedFrom: record.steps.length, bug: undefined })
      return true
    }
    const effort = record.state === 'running' ? step : step.undo
    if (effort === undefined || (effort.state !== 'open' && step !== parked)) return false
    const nowMs = parts.world.clock.wallMs()
    if (effort.state === 'failed') reopen(history, step, nowMs)
    if (step.child !== undefined && effort === step) step.child.state = 'ended'
    if (effort === step) Object.assign(step, { result, endMs: nowMs })
    effort.state = 'done'
    history.touch(step)
    return effort.unended === undefined || 'stop'
  })
}

/** Ends it and its children at once, and undoes nothing. */
export async function terminate(
  parts: SagaParts,
  path: string,
  reason: string,
  options?: CallOptions,
  mail?: string,
): Promise<boolean> {
  const { store, jobs, world } = parts
  for (;;) {
    const found = await readSaga(store, path, options)
    if (found === undefined && mail === undefined) throw unknownSaga(path)
    if (found === undefined) return false
    const { kv, history } = found
    const { record } = history
    if (mail !== undefined && record.parent?.mail !== mail) return false
    // An earlier call may have failed before it reached them.
    if (record.state === 'terminated') await terminateChildren(parts, record, options)
    if (hasEnded(record)) return false
    await stopPass(parts, record)
    const commitOf = await prepareEnd(parts, path, record, undefined, true, options)
    const end = {
      state: 'terminated',
      error: reason,
      endMs: world.clock.wallMs(),
      parked: undefined,
      hasUnresolved: alarmingOf(record, 'terminated').length > 0 || undefined,
    } as const
    const ended = { ...recordIn<SagaRecord>(kv), ...end }
    const { compare, then, wake } = commitOf(ended, true)
    const request = {
      compare: [writtenAt(kv.key, kv.modRevision), ...compare],
      then: [...then, ...reindex(path, indexedStatesOf(record), ended)],
    }
    if (!(wake ? await jobs.write(request, wake, options) : (await store.txn(request, options)).succeeded))
      continue
    if (record.timer !== undefined && record.timerMs !== undefined)
      await jobs.remove(record.queue, record.timer)
    await terminateChildren(parts, record, options)
    return true
  }
}

async function terminateChildren(
  parts: SagaParts,
  { steps }: SagaRecord,
  options?: CallOptions,
): Promise<void> {
  for (const some of inChunks(runningChildren(steps), () => 1, { bytesMax: childrenAtOnce }))
    await Promise.all(
      some.map(({ path, mail }) => terminate(parts, path, 'its parent was terminated', options, mail)),
    )
}

export function runningChildren(steps: readonly StepRecord[]): Child[] {
  return steps.flatMap(({ child }) => (child === undefined || child.state === 'ended' ? [] : [child]))
}

export function unknownStep({ steps }: SagaRecord, name: string): Error {
  const some = steps.slice(-5).map((step) => step.name)
  return invalidArgument(
    'step',
    name,
    `a step that the workflow has reached${some.length > 0 ? `, such as ${some.join(', ')}` : ''}`,
  )
}

/** Its failure has ended the function. Steps that came after it, as in a `finally`, need not be reached again. */
function reopen(history: History, step: StepRecord, nowMs: number): void {
  const { record } = history
  const fields = { state: 'open', atMs: nowMs, failures: 0 } as const
  const cleared = {
    order: undefined,
    endMs: undefined,
    dueMs: undefined,
    error: undefined,
    cause: undefined,
    child: undefined,
  }
  Object.assign(history.touch(step), fields, cleared)
  if (record.checkedFrom !== undefined && record.steps.at(-1) !== step)
    record.checkedFrom = record.steps.length
}

/** Stores what `decide` has changed, and wakes the saga. `stop`: a running attempt is to be ended too. */
async function change(
  parts: SagaParts,
  path: string,
  options: CallOptions | undefined,
  decide: (history: History) => boolean | 'stop',
): Promise<boolean> {
  for (let conflicts = 0; ; conflicts++) {
    const found = await readSaga(parts.store, path, options)
    if (found === undefined) throw unknownSaga(path)
    const { kv, history } = found
    const { record } = history
    const indexed = indexedStatesOf(record)
    const decision = !hasEnded(record) && decide(history)
    if (decision === false) return false
    if (decision === 'stop' || conflicts >= conflictsBeforeStop) await stopPass(parts, record)
    // Its timer may have fired while it was parked.
    record.parked = record.timerMs = undefined
    const put = putJson(kv.key, history.head())
    if (
      await write(parts, kv, record, [put, ...history.unwritten, ...reindex(path, indexed, record)], options)
    )
      return true
  }
}

function write(
  { jobs }: SagaParts,
  kv: KeyValue,
  { queue }: SagaRecord,
  then: readonly Operation[],
  options: CallOptions | undefined,
): Promise<boolean> {
  const wake = { queue, path: kv.key.slice(keys.open.length), id: jobs.newId() }
  return jobs.write({ compare: [writtenAt(kv.key, kv.modRevision)], then }, wake, options)
}
