const maxListeners = 64

/** Listeners beyond the first few share one. */
class Overflow extends Set<() => void> {
  directCount = 0

  handleEvent(): void {
    for (const listener of this) listener()
  }
}

const overflows = new WeakMap<AbortSignal, Overflow>()

/** Returns the function that removes the listener. Node.js scans a signal's listeners on each add, which makes a burst quadratic. */
export function listenForAbort(signal: AbortSignal, listener: () => void): () => void {
  const overflow = overflows.get(signal) ?? new Overflow()
  if (overflow.directCount === 0) overflows.set(signal, overflow)
  if (overflow.directCount < maxListeners && overflow.size === 0) {
    overflow.directCount++
    signal.addEventListener('abort', listener, { once: true })
    return () => {
      overflow.directCount--
      signal.removeEventListener('abort', listener)
    }
  }
  if (overflow.add(listener).size === 1) signal.addEventListener('abort', overflow, { once: true })
  return () => {
    if (overflow.delete(listener) && overflow.size === 0) signal.removeEventListener('abort', overflow)
  }
}
