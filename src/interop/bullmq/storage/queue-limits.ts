import { exactJson } from '../../../core/base/exact-json.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { checkMs } from '../job-options.ts'
import type { QueueData } from './queue-data.ts'

export interface RateLimit {
  readonly max: number
  /** The length of the window, in milliseconds. */
  readonly duration: number
}

/** BullMQ's limits, as stored in the key `limits/`. The job store's limits are derived from them. */
export interface Limits {
  readonly concurrency?: number | undefined
  readonly rate?: RateLimit | undefined
  /** The `limiter` option of the running workers. `rate` overrides it. */
  readonly limiter?: RateLimit | undefined
}

export function checkedRate({ max, duration }: RateLimit): RateLimit {
  return {
    max: wholeNumber('max', max, 1),
    duration: wholeNumber('duration', Math.ceil(Math.abs(duration)), 1),
  }
}

export async function readLimits({ editor, keys }: QueueData): Promise<Limits> {
  return (await editor.run((edit) => edit.read<Limits>(keys.of('limits')))) ?? {}
}

/** Pauses the queue for this time. The first hold, of 0, empties the rate limit's window. */
export async function holdQueue({ link }: QueueData, expireTimeMs: number): Promise<void> {
  const holds = [0, checkMs('expireTimeMs', expireTimeMs)]
  await link.run({
    commands: holds.map((holdMs) => ({ queue: link.queue, type: 'configure', holdMs })),
    isAtomic: true,
  })
}

/** Changes the limits. If `isRecorded` is false, it writes no store key, and so works in a full store. */
export function changeLimits(data: QueueData, change: Limits, { isRecorded = true } = {}): Promise<void> {
  const { editor, keys, link } = data
  return editor.run(async (edit) => {
    const before = (await edit.read<Limits>(keys.of('limits'))) ?? {}
    const after = { ...before, ...change }
    const isNone = exactJson(after) === '{}'
    if (isNone && exactJson(before) === '{}') return
    const { concurrency, rate = after.limiter } = after
    const { perKey } = (await link.status()).limits
    const limits = { concurrency, perKey, rate: rate && { max: rate.max, perMs: rate.duration } }
    if (isRecorded) edit.write(keys.of('limits'), isNone ? undefined : after)
    edit.command({ queue: link.queue, type: 'configure', limits })
  })
}
