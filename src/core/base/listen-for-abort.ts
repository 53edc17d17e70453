const maxListeners = 64

/** The listeners of one signal beyond {@link maxListeners}. They share a single real listener. */
class Overflow extends Set<() => void> {
  directCount = 0

  handleEvent(): void {
    for (const listener of this) listener()
  }
}

/** Keyed by the signal, which belongs to the caller. */
const overflows = new WeakMap<AbortSignal, Overflow>()

/** Adds an abort listener, and returns its remover. Plain adds are quadratic in a burst: Node.js scans on each. */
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
