// Sends an update: a signal whose sender waits for a reply. The workflow replies in a store transaction, so exactly
// once.
import { withAnySignal } from '../../../core/base/any-signal.ts'
import { formatDurationMs } from '../../../core/base/duration.ts'
import { digestOf } from '../../../core/block/digest.ts'
import { withinTime } from '../../../core/block/within-time.ts'
import { AlthingError, asAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { keepingAlive } from '../../../core/contracts/waiting.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { RunInbox, updatePrefix } from '../commits/run-inbox.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { redirect, withdrawalOf } from '../commits/update-claims.ts'
import { placeOf, unknownRun } from '../model/run-record.ts'
import { updateIdIn, valueIn } from '../model/values.ts'
import { nextIdOfKey, sendSignal, sentIdOf, type Signal } from './signals.ts'
import { revivedError } from '../../../core/retries/stored-error.ts'
import type { UpdateReply } from '../storage/run-store.ts'

/** The result of the step that takes an update. */
export interface ReceivedUpdate {
  readonly id: string
  readonly value?: unknown
}

export interface UpdateParts extends RunParts {
  /** The reply with this id, or `undefined` once the workflow has ended. */
  replied(path: string, id: string, signal: AbortSignal): Promise<UpdateReply | undefined>
}

/** What became of an update whose sender gave up. A `queued` one has no time limit, so it cannot be withdrawn. */
type Fate = 'withdrawn' | 'taken' | 'queued' | 'unknown'

const repeatAdvice = 'repeat the call with the same key to get its reply'
const fateTexts: Record<Fate, string> = {
  withdrawn: 'The update was withdrawn, and has had no effect',
  taken: `The run has taken the update; ${repeatAdvice}`,
  queued: `The update stays queued; ${repeatAdvice}`,
  unknown: `The run may have taken the update; ${repeatAdvice}`,
}
const withdrawalMs = 2_000

export async function sendUpdate(
  parts: UpdateParts,
  path: string,
  update: Signal,
  options: CallOptions,
): Promise<unknown> {
  const { world, jobs, runs } = parts
  const timeoutMs = wholeNumber('timeoutMs', options.timeoutMs ?? 30_000, 1, 2 ** 31 - 1)
  const name = updatePrefix + update.name
  const key = update.key ?? jobs.newId()
  const untilMs = world.clock.wallMs() + timeoutMs
  const workflow = Object.values(placeOf(path)).join(' ')
  const what = `update "${update.name}"`
  const send = (id: string): Promise<string> =>
    enqueue(parts, path, { ...update, name, untilMs }, id, options)
  const firstId = await send(sentIdOf(path, name, key))
  let id = firstId
  const timedOut = new AbortController()
  const timer = world.timers.after(timeoutMs, () => timedOut.abort())
  const awaitReply = async (): Promise<UpdateReply | undefined> => {
    try {
      const replied = withAnySignal([timedOut.signal, options.signal], (signal) =>
        parts.replied(path, id, signal),
      )
      return (await keepingAlive(world, replied)) ?? (await runs.reply(id))
    } catch (cause) {
      const isLate = timedOut.signal.aborted
      const fate = await withdraw(parts, path, id)
      if (typeof fate === 'object') return fate
      const outcome = fate === 'withdrawn' ? 'none' : 'unknown'
      const late = `${workflow} did not reply to ${what} within ${formatDurationMs(timeoutMs)}`
      const error = isLate ? new AlthingError('timeout', late) : asAlthingError(cause)
      throw new AlthingError(error.code, `${error.message}. ${fateTexts[fate]}`, {
        outcome,
        cause: error.cause,
        retryable: error.retryable,
        details: { key },
      })
    }
  }
  let reply: UpdateReply | undefined
  try {
    for (reply = await awaitReply(); reply?.next !== undefined; reply = await awaitReply()) {
      id = reply.next
      await redirectRepeats(parts, path, firstId, id, options)
      id = await send(id)
    }
  } finally {
    timer.cancel()
  }
  return valueOf(reply, workflow, what)
}

/** Puts the update into the run's inbox, unless its key was used. Resolves with the id that its reply will have. */
async function enqueue(
  parts: RunParts,
  path: string,
  update: Signal,
  id: string,
  options: CallOptions,
): Promise<string> {
  const { runs } = parts
  const value = `{"id":"${id}"${update.value === '' ? '' : `,"value":${update.value}`}}`
  const outcome = await sendSignal(parts, path, { ...update, value, sentId: id }, options)
  if (outcome === 'duplicate') {
    const [head, reply] = await Promise.all([runs.head(path, options), runs.reply(id)])
    const isRefused = reply?.isRefusal === true && head?.record.status.state === 'running'
    const nextId = isRefused
      ? digestOf([id])
      : await nextIdOfKey(parts, { sentId: id, isUpdate: true }, head?.record, options)
    return nextId === undefined ? id : await enqueue(parts, path, update, nextId, options)
  }
  if (outcome !== 'ended') return id
  const [wasSent, reply] = await Promise.all([runs.hasReceipt(id), runs.reply(id)])
  if (wasSent || reply !== undefined) return id
  const run = placeOf(path)
  const name = update.name.slice(updatePrefix.length)
  throw refusal(
    'conflict',
    `cannot send update "${name}": ${run.name} ${run.id} has ended or is rolling back`,
  )
}

function valueOf(reply: UpdateReply | undefined, workflow: string, what: string): unknown {
  const missing = `${workflow} ended without replying to ${what}, or the reply has expired`
  if (reply === undefined) throw new AlthingError('conflict', missing, { outcome: 'unknown' })
  if (reply.error === undefined) return valueIn(reply.value)
  const cause = revivedError(reply.error)
  const outcome = reply.isRefusal && 'none'
  throw new AlthingError('failed', `${workflow} rejected ${what}: ${cause.message}`, { cause, outcome })
}

/** A withdrawn update is sent again under a new id. This points later repeats of its key straight to that id. */
async function redirectRepeats(
  { runs, world }: RunParts,
  path: string,
  id: string,
  next: string,
  options: CallOptions,
): Promise<void> {
  const head = await runs.head(path, options)
  if (head === undefined) throw unknownRun(path)
  const untilMs = world.clock.wallMs() + head.record.retention.keepMs
  await runs.commit({ changes: redirect(id, next, untilMs) }, options)
}

/**
 * Resolves with the reply if that has come meanwhile. The caller's time limit has passed, so it has a short one of
 * its own.
 */
function withdraw(parts: RunParts, path: string, id: string): Promise<Fate | UpdateReply> {
  const { runs, world } = parts
  const decide = async (signal: AbortSignal): Promise<Fate | UpdateReply> => {
    const inbox = new RunInbox(parts, path)
    const [head] = await Promise.all([runs.open(path), inbox.read()])
    const entry = [...inbox].find(([, { value }]) => updateIdIn(value) === id)
    if (head !== undefined && entry !== undefined) {
      if (entry[1].untilMs === undefined) return 'queued'
      const withdrawal = withdrawalOf({ run: head, entry, id }, world.clock.wallMs())
      if (await runs.commit(withdrawal, { signal })) return 'withdrawn'
    }
    const reply = await runs.reply(id)
    if (reply === undefined) return head === undefined ? 'unknown' : 'taken'
    return reply.next === undefined ? reply : 'withdrawn'
  }
  return withinTime(world, withdrawalMs, undefined, decide).catch(() => 'unknown')
}
