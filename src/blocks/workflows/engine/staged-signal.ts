// A signal that is sent within a user's SQL transaction is staged: it travels as two jobs, and its key lets only one
// deliver it. One goes ahead of the run's own jobs, so no timeout overtakes it. The other can arrive during a step.
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { SqlTransaction } from '../../../core/contracts/sql-jobs.ts'
import type { WriteOptions } from '../../../core/contracts/store.ts'
import { maxPriority } from '../../../core/messages/message.ts'
import { amendEnded } from '../commits/late-effects.ts'
import { withUnreadSignal } from '../model/unresolved.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { nextIdOfKey, sendSignal, sentIdOf, type SignalOutcome } from './signals.ts'
import { receiptOf } from './staged-start.ts'
import type { StagedJob, StagedSignal } from '../storage/run-jobs.ts'
import { awaitsRepair, placeOf, type RunRecord, unknownRun } from '../model/run-record.ts'
import type { JobStaging } from '../storage/job-staging.ts'

/** The outcome follows the run as the transaction sees it, or else as `readLatest` does. Throws `not-found`. */
export async function stageSignal(
  parts: RunParts & { readonly staging: JobStaging },
  transaction: SqlTransaction,
  staged: StagedSignal,
  options: WriteOptions,
  readLatest?: () => Promise<RunRecord>,
): Promise<SignalOutcome> {
  const { runs, jobs, staging } = parts
  const { path, signal } = staged
  const reads = runs.within(transaction)
  let run = await reads.record(path)
  const start = run ? undefined : (await staging.findStartIn(transaction, path))?.record
  // If no job holds a staged start, a worker may just have stored the record.
  run ??= start ?? (await reads.record(path))
  for (let id: string | undefined = sentIdOf(path, signal.name, signal.key); await reads.hasReceipt(id);) {
    id = await nextIdOfKey(parts, { sentId: id }, run)
    if (id === undefined) return 'duplicate'
  }
  run ??= await readLatest?.()
  if (run === undefined) throw unknownRun(path)
  if (awaitsRepair(run)) {
    const refused = { ...staged, startMs: run.timing.startMs, isRefused: true } as const
    await staging.add(transaction, refused, [{ id: jobs.newId(), path: `/${path}` }], options)
  }
  if (run.status.state !== 'running') return 'ended'
  const data = {
    ...staged,
    startMs: start ? undefined : run.timing.startMs,
    start: start && { nonce: start.identity.nonce, atMs: start.timing.startMs },
  }
  return (await staging.add(transaction, data, jobsOf(staged, run.dispatch.priority), options))
    ? 'accepted'
    : 'duplicate'
}

export async function deliverStagedSignal(parts: RunParts, staged: StagedSignal): Promise<void> {
  const { path, signal, start, isRefused } = staged
  // Without a receipt, that start is still to come, or another run has taken the id in its place.
  const hasBegun = start && (await parts.runs.hasReceipt(receiptOf(path, start.nonce)))
  const startMs = hasBegun ? start?.atMs : staged.startMs
  const outcome = await sendSignal(parts, path, { ...signal, startMs, isRefused, isStaged: true }).catch(
    (error: unknown) => (isAlthingError(error, 'not-found') ? 'ended' : Promise.reject(error)),
  )
  if (isRefused) return
  const text = 'a workflow ended before a signal from a SQL transaction reached it; dropping the signal'
  if (outcome === 'ended') {
    await amendEnded(parts, path, (record) =>
      record.timing.startMs === (startMs ?? record.timing.startMs)
        ? { effects: { unresolved: withUnreadSignal(record, signal.name) } }
        : undefined,
    )
    parts.world.logger.log('warn', text, { ...placeOf(path), signal: signal.name })
  }
  await Promise.all(jobsOf(staged).map(({ id }) => parts.jobs.remove(signal.queue, id)))
}

function jobsOf({ path, signal }: StagedSignal, priority = 0): StagedJob[] {
  const id = sentIdOf(path, signal.name, signal.key)
  return [
    { id: `signal-ahead-${id}`, path, priority: Math.min(maxPriority, Math.max(0, priority) + 1) },
    { id: `signal-beside-${id}`, path: `/${path}`, priority: priority || undefined },
  ]
}
