// Set up once in each worker, however many test files it runs.
import { AsyncLocalStorage } from 'node:async_hooks'

// Listeners that pile up on an emitter are a leak, and fail the run. So does an unknown option.
process.on('warning', (warning) => {
  // Tests run the previous release without a setting on purpose.
  if (/COMPATIBILITY|DATE_AS_TEXT/.test(String(Reflect.get(warning, 'code')))) return
  // Tests start workers late. test/seams/warnings.test.ts checks this warning.
  if (Reflect.get(warning, 'code') === 'ALTHING_NO_EFFECT') return
  if (['MaxListenersExceededWarning', 'AlthingWarning'].includes(warning.name)) throw warning
})

const storages = new Set<AsyncLocalStorage<unknown>>()
const run = Reflect.get(AsyncLocalStorage.prototype, 'run')
AsyncLocalStorage.prototype.run = function (this: AsyncLocalStorage<unknown>, ...args: unknown[]) {
  storages.add(this)
  return Reflect.apply(run, this, args)
}

/** Before Node.js 24, an AsyncLocalStorage slows every promise from its first use until it is disabled. */
export function disableStorages(): void {
  for (const storage of storages) storage.disable()
  storages.clear()
}
