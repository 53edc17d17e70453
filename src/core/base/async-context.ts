// Node.js hands every `AsyncLocalStorage` on to whatever a call starts: our deadline and trace, and the user's own.
// That is wrong for work that serves other callers too, or outlives the call. Nothing here enables async hooks.
import { AsyncLocalStorage, AsyncResource, executionAsyncResource } from 'node:async_hooks'

/** A key of `globalThis` while `simulate` runs. It holds the storage that names the simulated process. */
export const processStorageKey = Symbol.for('althing.process-storage')

/** Runs work in a context that was captured earlier. */
export type AsyncContext = <T>(work: () => T) => T

const resourceOptions = { requireManualDestroy: true }
const empty = emptyResource()
/** True if contexts are immutable frames, as in Node.js unless `--no-async-context-frame` is set. */
const hasFrames =
  !('_propagate' in AsyncLocalStorage.prototype) &&
  Object.getOwnPropertySymbols(empty).some(({ description }) => description === 'context_frame')
const keptStorages: AsyncLocalStorage<unknown>[] = []

/** Creates a storage that survives {@link detached}, for per-request services. Call it once per module. */
export function keptStorage<Value>(): AsyncLocalStorage<Value> {
  const storage = new AsyncLocalStorage<Value>()
  keptStorages.push(storage)
  return storage
}

/** Runs shared or background work outside the caller's context: no deadline, trace or `AsyncLocalStorage`. */
export function detached<T>(work: () => T): T {
  const storage = Reflect.get(globalThis, processStorageKey) as AsyncLocalStorage<unknown> | undefined
  return runIn(empty, keptStorages.reduce(keeping<T>, keeping(work, storage)))
}

function keeping<T>(work: () => T, storage: AsyncLocalStorage<unknown> | undefined): () => T {
  const value = storage?.getStore()
  return storage === undefined || value === undefined ? work : () => storage.run(value, work)
}

/** Captures the caller's context, for work that waits in a queue and is later started by another caller. */
export function captureContext(): AsyncContext {
  const resource = newResource()
  return (work) => runIn(resource, work)
}

/** Whether code after an `await` may call `enterWith`. Without promise hooks it would write to a shared resource. */
export function hasOwnContext(): boolean {
  return hasFrames || executionAsyncResource() instanceof Promise
}

/** Without frames, `run` and `enterWith` write to the current resource. So the work gets a copy. */
function runIn<T>(resource: AsyncResource, work: () => T): T {
  return (hasFrames ? resource : resource.runInAsyncScope(newResource)).runInAsyncScope(work)
}

function newResource(): AsyncResource {
  return new AsyncResource('althing.Context', resourceOptions)
}

/** Creates an empty context by hand: a request may import this module, and no public API leaves all storages. */
function emptyResource(): AsyncResource {
  const resource = newResource()
  for (const key of Object.getOwnPropertySymbols(resource))
    if (key.description === 'kResourceStore' || key.description === 'context_frame')
      Reflect.set(resource, key, undefined)
  return resource
}
