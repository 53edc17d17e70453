import { isModuleLoading } from '../../core/base/late-module.ts'

const stepsPerBatch = 512

const uncaughtEvents = ['unhandledRejection', 'uncaughtException'] as const
type UncaughtListener = Parameters<typeof process.on>[1]

/**
 * The simulator's main loop: it calls `step` until that returns false. Each call has an immediate of its own, and
 * between two of those Node.js runs all ticks and microtasks, and reports unhandled rejections. Immediates are queued
 * in batches, which saves a trip through libuv for each.
 *
 * An error that a step leaves uncaught goes to `uncaught` before the next step. During a batch, that replaces the
 * host process's own handlers for uncaught exceptions and rejections.
 */
export function drive(step: () => boolean, uncaught: (error: unknown) => void): Promise<void> {
  return new Promise((resolve) => {
    let isGoing = true
    const hostListeners = new Map<string, UncaughtListener[]>()
    const begin = (): void => {
      for (const event of uncaughtEvents) {
        hostListeners.set(event, process.rawListeners(event) as UncaughtListener[])
        process.removeAllListeners(event)
        process.on(event, uncaught)
      }
    }
    const advance = (): void => {
      isGoing = isGoing && (isModuleLoading() || step())
    }
    const end = (): void => {
      for (const event of uncaughtEvents) {
        process.off(event, uncaught)
        for (const listener of hostListeners.get(event) ?? []) process.on(event, listener)
      }
      if (isGoing) queueBatch()
      else resolve()
    }
    const queueBatch = (): void => {
      setImmediate(begin)
      for (let i = 0; i < stepsPerBatch; i++) setImmediate(advance)
      setImmediate(end)
    }
    queueBatch()
  })
}
