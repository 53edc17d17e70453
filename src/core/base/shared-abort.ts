import { setMaxListeners } from 'node:events'

/** Creates a controller whose signal allows any number of listeners. Node.js would warn of a leak above ten. */
export function sharedAbortController(): AbortController {
  const controller = new AbortController()
  setMaxListeners(0, controller.signal)
  return controller
}

/** Lifts that limit from a signal that someone else has made, such as a request's. */
export function sharedSignal(signal: AbortSignal): AbortSignal {
  if (signal instanceof EventTarget) setMaxListeners(0, signal)
  return signal
}
