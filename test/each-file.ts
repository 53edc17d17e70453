// Runs before each test file. Files may share a worker, so each leaves it as it found it.
import { AsyncLocalStorage } from 'node:async_hooks'
import { afterAll, beforeEach, expect, vi } from 'vitest'
import { testTimeoutMs } from './levels/level.ts'
import { watchForHangs } from './levels/watchdog.ts'

watchForHangs(expect.getState().testPath ?? 'A test file', testTimeoutMs)
beforeEach(({ task }) => watchForHangs(task.fullName, testTimeoutMs))

/** Listeners that pile up on an emitter are a leak, and fail the run. So does an unknown option. */
function failOnLeak(warning: Error): void {
  if (['MaxListenersExceededWarning', 'AlthingWarning'].includes(warning.name)) throw warning
}
process.on('warning', failOnLeak)

// Before Node.js 24, an AsyncLocalStorage slows every promise from its first use until it is disabled.
const storages = new Set<AsyncLocalStorage<unknown>>()
const run = Reflect.get(AsyncLocalStorage.prototype, 'run')
AsyncLocalStorage.prototype.run = function (this: AsyncLocalStorage<unknown>, ...args: unknown[]) {
  storages.add(this)
  return Reflect.apply(run, this, args)
}

const environment = { ...process.env }

afterAll(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
  vi.unstubAllGlobals()
  vi.unstubAllEnvs()
  for (const name of Object.keys(process.env)) if (!(name in environment)) delete process.env[name]
  Object.assign(process.env, environment)
  for (const storage of storages) storage.disable()
  AsyncLocalStorage.prototype.run = run
  process.off('warning', failOnLeak)
})
