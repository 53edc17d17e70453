import { effort, waitTimeoutMs } from '../../levels/level.ts'

/** Waits between two looks. Short against everything that is waited for, long against the cost of a look. */
const lookEveryMs = 50
/** A long wait looks less often. On a busy machine, the looks would slow what they wait for. */
const maxLookEveryMs = effort(250, lookEveryMs)

/** Time for what must happen, on a machine that does much else meanwhile. Not a measure of anything. */
export const patienceMs = waitTimeoutMs

/** Thrown by an attempt that sees that waiting is of no use any more. */
export class Hopeless extends Error {}

/**
 * Calls `attempt` until it resolves with something other than `undefined` or `false`. Rejects with the last failure once
 * `timeoutMs` have passed, and at once when that is {@link Hopeless}.
 */
export async function eventually<T>(
  what: string,
  attempt: () => T | Promise<T>,
  timeoutMs: number = patienceMs,
): Promise<Exclude<T, undefined | false>> {
  const startMs = performance.now()
  let last: unknown = 'not yet'
  for (;;) {
    try {
      const found = await within(what, attempt(), Math.max(timeoutMs, patienceMs))
      if (found !== undefined && found !== false) return found as Exclude<T, undefined | false>
    } catch (error) {
      if (error instanceof Hopeless) throw error
      last = error
    }
    const waitedMs = performance.now() - startMs
    if (waitedMs > timeoutMs) throw new Error(`${what}: not within ${timeoutMs} ms`, { cause: last })
    await pause(Math.min(Math.max(lookEveryMs, waitedMs / 20), maxLookEveryMs))
  }
}

/** For a wait that has no bound of its own: if it hangs, the failure says which one did. */
export async function within<T>(what: string, work: T | Promise<T>, timeoutMs = patienceMs): Promise<T> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<never>((_, reject) => {
    // Node.js would take an endless wait for one of 1 ms.
    if (timeoutMs === Infinity) return
    timer = setTimeout(() => reject(new Hopeless(`${what}: no end within ${timeoutMs} ms`)), timeoutMs)
  })
  try {
    return await Promise.race([work, late])
  } finally {
    clearTimeout(timer)
  }
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
