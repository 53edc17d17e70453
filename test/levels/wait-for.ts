import { vi } from 'vitest'
import { waitTimeoutMs } from './level.ts'

/** Calls `check` until it passes. Left to its default, `vi.waitFor` gives up after a second, which a busy machine exceeds. */
export function waitFor<T>(check: () => T | Promise<T>): Promise<T> {
  return vi.waitFor(check, { timeout: waitTimeoutMs, interval: 20 })
}
