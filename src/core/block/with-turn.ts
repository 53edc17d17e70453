import { createDeferred, type Deferred } from '../base/deferred.ts'
import { isAlthingError } from '../contracts/errors.ts'

/** The callers that hold or await a turn, in order of arrival. */
type WaitQueue = Set<Deferred<void>>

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
  let place: ReturnType<typeof join> | undefined
  let admitted = width
  try {
    return await work((key) => {
      if (place?.isQueued() !== true) place = join(owner, key, width)
      return place.reached
    })
  } catch (error) {
    if (isAlthingError(error) && isOutage(error.code, error.details)) admitted = Infinity
    throw error
  } finally {
    place?.leave(admitted)
  }
}

function isOutage(code: string, details: Readonly<Record<string, unknown>> | undefined): boolean {
  return code === 'unavailable' || (code === 'timeout' && details?.['isContended'] !== true)
}

function join(owner: object, key: string, width: number) {
  const queues = queuesByOwner.get(owner) ?? new Map<string, WaitQueue>()
  const queue: WaitQueue = queues.get(key) ?? new Set()
  const own = createDeferred<void>()
  queuesByOwner.set(owner, queues.set(key, queue.add(own)))
  if (queue.size <= width) own.resolve()
  return {
    reached: own.promise,
    isQueued: () => queue.has(own),
    leave(admitted: number): void {
      own.resolve()
      if (!queue.delete(own)) return
      let count = 0
      for (const next of queue) {
        if (count++ >= admitted) break
        next.resolve()
      }
      if (admitted === Infinity) queue.clear()
      if (queue.size === 0) queues.delete(key)
    },
  }
}
