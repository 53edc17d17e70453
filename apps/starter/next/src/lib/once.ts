const shared = globalThis as { opened?: Map<string, Promise<unknown>> }

/** Opens something once per process, at its first use. Next.js evaluates modules many times, and also at build time. */
export function once<T>(name: string, open: () => Promise<T>): () => Promise<T> {
  return () => {
    const opened = (shared.opened ??= new Map())
    if (!opened.has(name)) {
      const opening = open()
      opened.set(name, opening)
      // After a failure, the next request tries again.
      opening.catch(() => opened.delete(name))
    }
    return opened.get(name) as Promise<T>
  }
}
