// Node.js hands every `AsyncLocalStorage` on to whatever a call starts: our deadline and trace, and the user's own.
// That is wrong for work that serves other callers too, or outlives the call. Nothing here enables async hooks.
import { type AsyncLocalStorage, AsyncResource } from 'node:async_hooks'

/** A property of `globalThis` while `simulate` runs: the storage that names the process. Detached work keeps it. */
export const processStorageKey = Symbol.for('althing.process-storage')

/** Runs work in a context that was captured earlier. */
export type AsyncContext = <T>(work: () => T) => T

const resourceOptions = { requireManualDestroy: true }
const empty = emptyResource()

/** Runs shared, batched or background work in no caller's context: no deadline, signal, trace or `AsyncLocalStorage`. */
export function detached<T>(work: () => T): T {
  const storage = Reflect.get(globalThis, processStorageKey) as AsyncLocalStorage<unknown> | undefined
  if (storage === undefined) return runIn(empty, work)
  const current = storage.getStore()
  return runIn(empty, () => storage.run(current, work))
}

/** The caller's context, for its own work that waits in a queue and is started by another caller. */
export function captureContext(): AsyncContext {
  const resource = newResource()
  return (work) => runIn(resource, work)
}

/** Before Node.js 24, `run` and `enterWith` write to the current resource. So the work gets a copy. */
function runIn<T>(resource: AsyncResource, work: () => T): T {
  return resource.runInAsyncScope(newResource).runInAsyncScope(work)
}

function newResource(): AsyncResource {
  return new AsyncResource('althing.Context', resourceOptions)
}

/** A request may be the first to import this module, and Node.js has no public way to leave all storages. */
function emptyResource(): AsyncResource {
  const resource = newResource()
  for (const key of Object.getOwnPropertySymbols(resource))
    if (key.description === 'kResourceStore' || key.description === 'context_frame')
      Reflect.set(resource, key, undefined)
  return resource
}
