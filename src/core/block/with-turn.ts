import { isAlthingError } from '../contracts/errors.ts'

/** The callers that hold or await a turn, in order of arrival. */
type WaitQueue = Set<PromiseWithResolvers<void>>

/** The owner is usually a store, which may be the user's own object. */
const queuesByOwner = new WeakMap<object, Map<string, WaitQueue>>()

/**
 * Lets one process's writers of a key take turns, so that they do not use up their attempts on each other.
 * `work` joins the queue by calling `turn`, and leaves it when it ends. Up to `width` callers proceed at once.
 *
 * This only reduces contention, and is no lock: after an outage all waiters proceed, so that they fail
 * together rather than one timeout after another. So call `turn` before every retry.
 */
export async function withTurn<T>(
  owner: object,
  work: (turn: (key: string) => Promise<void>) => Promise<T>,
  width = 1,
): Promise<T> {
  let ticket: ReturnType<typeof join> | undefined
  let admitCount = width
  try {
    return await work((key) => {
      if (ticket?.isQueued() !== true) ticket = join(owner, key, width)
      return ticket.reached
    })
  } catch (error) {
    if (isAlthingError(error) && isOutage(error.code, error.details)) admitCount = Infinity
    throw error
  } finally {
    ticket?.leave(admitCount)
  }
}

function isOutage(code: string, details: Readonly<Record<string, unknown>> | undefined): boolean {
  return code === 'unavailable' || (code === 'timeout' && details?.['isContended'] !== true)
}

function join(owner: object, key: string, width: number) {
  const queues = queuesByOwner.get(owner) ?? new Map<string, WaitQueue>()
  const queue: WaitQueue = queues.get(key) ?? new Set()
  const admission = Promise.withResolvers<void>()
  queuesByOwner.set(owner, queues.set(key, queue.add(admission)))
  if (queue.size <= width) admission.resolve()
  return {
    reached: admission.promise,
    isQueued: () => queue.has(admission),
    leave(admitCount: number): void {
      admission.resolve()
      if (!queue.delete(admission)) return
      let count = 0
      for (const next of queue) {
        if (count++ >= admitCount) break
        next.resolve()
      }
      if (admitCount === Infinity) queue.clear()
      if (queue.size === 0) queues.delete(key)
    },
  }
}
