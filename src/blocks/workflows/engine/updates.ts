// An update is a signal whose sender waits. The workflow replies in a store transaction, so it does so exactly once.
import { withAnySignal } from '../../../core/base/any-signal.ts'
import { formatDurationMs } from '../../../core/base/duration.ts'
import { AlthingError, asAlthingError, withOutcome } from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { keepingAlive } from '../../../core/contracts/waiting.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { updatePrefix } from '../commits/run-inbox.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { placeOf } from '../model/run-record.ts'
import { valueIn } from '../model/values.ts'
import { sendSignal, sentIdOf, type Signal } from './signals.ts'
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

export async function sendUpdate(
  parts: UpdateParts,
  path: string,
  update: Signal,
  options: CallOptions,
): Promise<unknown> {
  const { world, jobs, runs } = parts
  const timeoutMs = wholeNumber('timeoutMs', options.timeoutMs ?? 30_000, 1, 2 ** 31 - 1)
  const [name, key] = [updatePrefix + update.name, update.key ?? jobs.newId()]
  const id = sentIdOf(path, name, key)
  const value = `{"id":"${id}"${update.value === '' ? '' : `,"value":${update.value}`}}`
  const workflow = Object.values(placeOf(path)).join(' ')
  const what = `update "${update.name}"`
  if ((await sendSignal(parts, path, { ...update, name, value, key }, options)) === 'ended') {
    const [wasSent, reply] = await Promise.all([runs.hasReceipt(id), runs.reply(id)])
    if (!wasSent && reply === undefined)
      throw new AlthingError('conflict', `cannot send ${what}: ${workflow} has ended or is rolling back`, {
        outcome: 'none',
      })
  }
  const over = new AbortController()
  const timer = world.timers.after(timeoutMs, () => over.abort())
  let reply: UpdateReply | undefined
  try {
    const replied = withAnySignal([over.signal, options.signal], (signal) => parts.replied(path, id, signal))
    reply = (await keepingAlive(world, replied)) ?? (await runs.reply(id))
  } catch (cause) {
    const advice = 'The update stays queued; repeat the call with the same key to get its reply'
    const message = `${workflow} did not reply to ${what} within ${formatDurationMs(timeoutMs)}. ${advice}`
    if (!over.signal.aborted) throw withOutcome(asAlthingError(cause), 'unknown')
    throw new AlthingError('timeout', message, { outcome: 'unknown', details: { key } })
  } finally {
    timer.cancel()
  }
  if (reply === undefined)
    throw new AlthingError('conflict', `${workflow} ended without replying to ${what}`, {
      outcome: 'unknown',
    })
  if (reply.error === undefined) return valueIn(reply.value)
  const cause = revivedError(reply.error)
  throw new AlthingError('failed', `${workflow} rejected ${what}: ${cause.message}`, { cause })
}
