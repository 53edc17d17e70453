import { digestOf } from '../../../core/block/digest.ts'
import { AlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { needsResume, noteLateSignal } from '../repair/late-requests.ts'
import { jobOfSignal } from '../storage/run-jobs.ts'
import {
  type LateSignal,
  onlyOnce,
  type Recipient,
  type RunCommit,
  type RunCondition,
  type RunHead,
} from '../storage/run-store.ts'
import { joined } from '../commits/ending.ts'
import { firstWake } from '../commits/run-start.ts'
import { startWithSignal } from './next-run.ts'
import { withoutTurn } from './turns.ts'
import { RunInbox, updatePrefix } from '../commits/run-inbox.ts'
import type { RunParts } from '../commits/run-parts.ts'
import {
  awaitsRepair,
  hasEnded,
  periodStartOf,
  placeOf,
  type RunRecord,
  unknownRun,
} from '../model/run-record.ts'
import { dayMs, takeStagedStart } from './staged-start.ts'
import type { SenderMarks } from '../../../core/schemas/received-data.ts'
import { toFlatRun } from '../model/flat-run.ts'

export interface Signal extends SenderMarks {
  /** The queue on which the workflow starts. */
  readonly queue: string
  readonly name: string
  /** JSON text. */
  readonly value: string
  readonly key?: string | undefined
  /** For `signalWithStart`: the run to start if none is running. */
  readonly start?: RunRecord
  /** True if a SQL transaction has committed it. A full inbox must then take it, and its jobs may repeat it late. */
  readonly isStaged?: true
  /** Limits the signal to the run with this start time, which `continueAsNew` and restarts keep. */
  readonly startMs?: number | undefined
  /** True if its sender has been told `ended`. It is then only noted for a resume. */
  readonly isRefused?: true | undefined
  /** The receipt for its `key` is kept for the run's `keepFor` after this time, if that is later than now. */
  readonly keptFromMs?: number
  /** The id of its receipt. An update brings its own, and a signal's is the digest of its `key`. */
  readonly sentId?: string | undefined
  readonly untilMs?: number | undefined
}

const maxWaiting = 1_000

/**
 * The outcome of `sendSignal`.
 *
 * - `accepted`: the signal is stored for the workflow.
 * - `duplicate`: an earlier signal with this name and `key` was accepted, even if the workflow has ended since.
 * - `ended`: the workflow has ended or is rolling back, so the signal was dropped.
 */
export type SignalOutcome = 'accepted' | 'duplicate' | 'ended'

/** Puts a signal into a run's inbox, with a job that announces it. It starts again if the run changes meanwhile. */
export async function sendSignal(
  parts: RunParts,
  path: string,
  signal: Signal,
  options?: CallOptions,
): Promise<SignalOutcome | 'started'> {
  const { runs, jobs } = parts
  const { name, key, start } = signal
  const keyId = key === undefined ? undefined : sentIdOf(path, name, key)
  let sentId = signal.sentId ?? keyId
  const isMeantFor = ({ timing }: RunRecord): boolean => timing.startMs === (signal.startMs ?? timing.startMs)
  for (let isFirst = true; ; isFirst = false) {
    const recipient = await runs.recipient(path, sentId, options)
    const { head } = recipient
    const record = head === undefined || hasEnded(head.record) ? start : head.record
    if (recipient.hasReceipt) {
      // An update has its id in its value, so its sender looks for the next id itself.
      const nextId =
        signal.sentId === undefined &&
        start === undefined &&
        (await nextIdOfKey(parts, { sentId: sentId ?? '' }, head?.record, options))
      if (!nextId) return 'duplicate'
      sentId = nextId
      continue
    }
    if (keyId !== undefined && head && (await hasMessage(parts, head, keyId, options))) return 'duplicate'
    const keyed = { ...signal, sentId: signal.sentId === undefined ? sentId : keyId }
    if (isFirst && head === undefined && (await takeStagedStart(parts, signal.queue, path, options))) continue
    if (record === undefined && head === undefined) throw unknownRun(path)
    // The sender of a staged signal has been told `accepted`, so that counts as having come just before the rollback.
    const isOwed =
      signal.isStaged === true && signal.isRefused !== true && record?.status.state === 'compensating'
    const isAccepting = record?.status.state === 'running' || isOwed
    // A run that has failed notes a plain signal, so that a resume can deliver it.
    const isPlain = start === undefined && !name.startsWith(updatePrefix)
    if (head && !isAccepting && isPlain && awaitsRepair(head.record) && isMeantFor(head.record)) {
      const late = { id: sentId ?? jobs.newId(), ...entryOf(keyed) }
      if (!(await noteLateSignal(runs, head, late, options))) continue
    }
    if (record === undefined || signal.isRefused || !isMeantFor(record)) return 'ended'
    if (!isAccepting) return start === undefined ? 'ended' : Promise.reject(rollingBack(path))
    const commit =
      head?.record === record
        ? await toOpenRun(parts, head, recipient, keyed, options)
        : await toNewRun(parts, path, recipient, keyed, options)
    const fromMs = Math.max(parts.world.clock.wallMs(), signal.keptFromMs ?? 0)
    const untilMs = fromMs + Math.max(record.retention.keepMs, signal.isStaged ? dayMs : 0)
    const receipt = sentId === undefined ? {} : onlyOnce(sentId, untilMs, { startMs: record.timing.startMs })
    if (await runs.commit(joined(commit, receipt), options)) return record === start ? 'started' : 'accepted'
  }
}

async function toOpenRun(
  { jobs }: RunParts,
  run: RunHead,
  { inbox }: Recipient,
  signal: Signal,
  options?: CallOptions,
): Promise<RunCommit> {
  const { path, record } = run
  const { start, untilMs } = signal
  const wake = { queue: record.dispatch.queue, path, id: jobs.newId(), priority: record.dispatch.priority }
  await assertRoom(path, inbox, signal, options)
  const id = `signal-${wake.id}`
  const entry = { ...entryOf(signal), untilMs, start: start && toFlatRun(withoutTurn(start)) }
  return {
    // The run need not be unchanged: its steps go on meanwhile, and a busy run must not starve its senders.
    expect: [{ is: 'still-open', run }],
    changes: [{ do: 'send', path, id, signal: entry }],
    wake: { ...wake, id: jobOfSignal(id) },
  }
}

/** Returns a commit that starts the signal's run, in place of an ended one if there is one. Throws `conflict`. */
async function toNewRun(
  { runs, jobs, world }: RunParts,
  path: string,
  { head: ended, inbox }: Recipient,
  signal: Signal,
  options?: CallOptions,
): Promise<RunCommit> {
  const record = signal.start as RunRecord
  const { name, id } = placeOf(path)
  if (ended && (await needsResume(runs, ended, options)))
    throw refusal(
      'conflict',
      `${name} ${id} has failed; resume it, or cancel it to let a new run take its id`,
      { name, id },
    )
  const expect: RunCondition[] = [ended ? { is: 'unchanged', run: ended } : { is: 'not-ended', path }]
  const wake = firstWake({ jobs, world }, path, record)
  await assertRoom(path, inbox, signal, options)
  const start = await startWithSignal(runs, { path, record }, ended, [`signal-${wake.id}`, entryOf(signal)])
  return joined(start, { expect, wake })
}

function entryOf({ name, value, isInput, checkedBy, sentId }: Signal): Omit<LateSignal, 'id'> {
  return { signal: name, value, isInput, checkedBy, sentId }
}

/** A receipt expires after `keepFor`, so an open run that is older than that is searched for the key. */
async function hasMessage(parts: RunParts, { path, record }: RunHead, keyId: string, options?: CallOptions) {
  const ageMs = parts.world.clock.wallMs() - periodStartOf(record)
  if (hasEnded(record) || ageMs < record.retention.keepMs) return false
  const ids: unknown[] = [keyId, digestOf([keyId, record.timing.startMs])]
  // A message moves from the inbox to a step, so the inbox is read first.
  const inbox = new RunInbox(parts, path)
  await inbox.read()
  if (inbox.unread.some(([, { sentId }]) => ids.includes(sentId))) return true
  const steps = (await parts.runs.outline(path, options))?.record.steps ?? []
  return steps.some(({ sentId }) => ids.includes(sentId))
}

function rollingBack(path: string): AlthingError {
  const { name, id } = placeOf(path)
  return new AlthingError('conflict', `${name} ${id} is being rolled back`, {
    outcome: 'none',
    retryable: true,
  })
}

export function sentIdOf(path: string, name: string, key: string): string {
  return digestOf([path, name, key])
}

/**
 * Returns the id that a key has now, if its receipt no longer holds. A resume releases the key of a wait that it
 * repeats. An update's key also ends with its run, whose reply would be wrong for a later run of the id.
 * `signalWithStart` does not ask, since a repeat must start no run.
 */
export async function nextIdOfKey(
  { search }: RunParts,
  { sentId, isUpdate }: { readonly sentId: string; readonly isUpdate?: true },
  record: RunRecord | undefined,
  options?: CallOptions,
): Promise<string | undefined> {
  if (record === undefined) return undefined
  const { startMs } = record.timing
  const [receipt] = (await search.receipts(sentId, 1, options)) as { readonly startMs?: number }[]
  // A receipt without a time is an older release's.
  const ownerMs = receipt?.startMs ?? startMs
  return ownerMs !== startMs && (isUpdate || ownerMs === 0) ? digestOf([sentId, startMs]) : undefined
}

async function assertRoom(
  path: string,
  inbox: Recipient['inbox'],
  { isStaged }: Signal,
  options?: CallOptions,
): Promise<void> {
  if (isStaged || !(await inbox.holds(maxWaiting, options))) return
  const { name, id } = placeOf(path)
  throw refusal('overloaded', `${name} ${id} already has ${maxWaiting} unread signals; retry later`)
}
