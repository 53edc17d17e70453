// Makes queue calls on a cluster take effect once. The leader commits a receipt, which records a call's progress,
// together with the call's effects. A retry then resumes from the receipt, also under another leader.
import { type ErrorJson, errorFromJson, AlthingError } from '../../../../core/contracts/errors.ts'
import type { ClaimedJob, JobReply, JobStep, JobStepReply } from '../../../../core/contracts/job-store.ts'
import { type KeyValue, storeLimits } from '../../../../core/contracts/store.ts'
import { heldKey, QueueState, type ReadTime } from '../../model/queue-state.ts'
import { type KeyView, mapOf, textOf } from './backend.ts'
import type { Progress } from './commit-plan.ts'

/** The number of job calls in the client protocol. Body: `[caller, sequence, isRepeat, JobStep[], wallMs]`; reply: `JobStepReply[]`. */
export const jobMethod = 17

export const receiptsPrefix = '/althing/queue-calls/'
/** A receipt is kept for at least this long, and a call is retried for half of that time. */
export const receiptKeptMs = 240_000

/** Identifies a call. */
export interface Stamp {
  /** A random id that has one call in flight at a time. */
  readonly caller: string
  readonly sequence: number
  /** A retry gets a receipt even if it changes nothing, because the first attempt may still arrive. */
  readonly isRepeat: boolean
}

// Encodes a receipt as `SEQUENCE JSON`. Of a claimed job, only the id and the delivery are kept. If the JSON is too
// large it is left out, and a retry then fails with an unknown outcome.
export function encodeReceipt({ sequence }: Stamp, { steps, commands, jobs }: Progress): Uint8Array {
  const shortened = (reply: JobReply): object =>
    reply.type === 'claim'
      ? { ...reply, jobs: reply.jobs.map(({ id, delivery }) => ({ id, delivery })) }
      : reply
  const kept = steps.map((step) =>
    step.refused === undefined ? { replies: step.replies.map(shortened) } : step,
  )
  const value = Buffer.from(
    `${sequence} ${JSON.stringify({ steps: kept, commands: commands.map(shortened), jobs })}`,
  )
  return value.length > storeLimits.valueBytesMax / 2 ? Buffer.from(`${sequence} `) : value
}

/** Returns the progress of an earlier attempt of this call, or `undefined` if the receipt is of an earlier call. */
export function progressIn(
  receipt: KeyValue,
  { stamp, steps }: { readonly stamp: Stamp; readonly steps: readonly JobStep[] },
  view: KeyView,
  readTime: ReadTime,
): Progress | undefined {
  const text = textOf(receipt)
  const sequence = Number.parseInt(text, 10)
  if (!(sequence >= stamp.sequence)) return undefined
  const json = text.slice(text.indexOf(' ') + 1)
  const isReplyLost = sequence > stamp.sequence || json === ''
  if (isReplyLost) {
    const error = lostReply()
    return { steps: steps.map(() => ({ refused: 'error', error })), commands: [], jobs: [] }
  }
  const kept = JSON.parse(json) as Progress
  // JSON has turned `undefined` into null. Claimed jobs are read again, and dropped if their delivery is over.
  const restored = (replies: readonly JobReply[], step: number): JobReply[] =>
    replies.map((reply, index) => {
      if (reply.type === 'add') return { ...reply, ids: withoutNull(reply.ids) }
      if (reply.type === 'change') return { ...reply, versions: withoutNull(reply.versions) }
      if (reply.type !== 'claim') return reply
      const queue = new QueueState(mapOf(view), steps[step]?.commands[index]?.queue ?? '', readTime)
      return { ...reply, jobs: reply.jobs.flatMap((job) => stillClaimed(queue, view, job)), retryAfterMs: 0 }
    })
  return {
    steps: kept.steps.map((step, index) =>
      step.refused === undefined ? { replies: restored(step.replies, index) } : withError(step),
    ),
    commands: restored(kept.commands, kept.steps.length),
    jobs: withoutNull(kept.jobs),
  }
}

export function lostReply(cause?: unknown): AlthingError {
  const message = 'the reply to this queue call was lost; the call may have taken effect'
  return new AlthingError('unavailable', message, { outcome: 'unknown', cause })
}

/** Restores the error of a reply that was sent or stored as plain data. */
export function withError(reply: JobStepReply): JobStepReply {
  return reply.refused === 'error'
    ? { ...reply, error: errorFromJson(reply.error as unknown as ErrorJson) }
    : reply
}

function withoutNull<T>(list: readonly (T | undefined)[]): (T | undefined)[] {
  return list.map((each) => each ?? undefined)
}

function stillClaimed(queue: QueueState, view: KeyView, { id, delivery }: ClaimedJob): ClaimedJob[] {
  const job = queue.job(id)
  const held = job && view.get(queue.draft.prefix + heldKey(id))
  if (job === undefined || held === undefined) return []
  const shown = queue.shown(job)
  return shown.delivery === delivery
    ? [{ ...shown, fence: { key: held.key, token: held.createRevision } }]
    : []
}
