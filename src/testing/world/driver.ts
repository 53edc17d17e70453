import { isModuleLoading } from '../../core/base/late-module.ts'

const stepsPerBatch = 512

type Uncaught = 'unhandledRejection' | 'uncaughtException'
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
    let hostListeners: ReturnType<typeof takeListeners> | undefined
    const begin = (): void => {
      hostListeners = takeListeners()
      process.on('unhandledRejection', uncaught)
      process.on('uncaughtException', uncaught)
    }
    const advance = (): void => {
      isGoing = isGoing && (isModuleLoading() || step())
    }
    const end = (): void => {
      process.off('unhandledRejection', uncaught)
      process.off('uncaughtException', uncaught)
      if (hostListeners !== undefined) giveBackListeners(hostListeners)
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

const kinds: readonly Uncaught[] = ['unhandledRejection', 'uncaughtException']

function takeListeners(): Map<Uncaught, UncaughtListener[]> {
  const taken = new Map<Uncaught, UncaughtListener[]>()
  for (const kind of kinds) {
    taken.set(kind, process.rawListeners(kind) as UncaughtListener[])
    process.removeAllListeners(kind)
  }
  return taken
}

function giveBackListeners(taken: ReadonlyMap<Uncaught, readonly UncaughtListener[]>): void {
  for (const [kind, listeners] of taken) for (const listener of listeners) process.on(kind, listener)
}
