/** `queueMicrotask`, but the real one under Jest's fake timers, which hold microtasks back. */
export function microtask(work: () => void): void {
  const fake = queueMicrotask as { readonly clock?: { readonly _queueMicrotask: typeof queueMicrotask } }
  const enqueue = fake.clock?._queueMicrotask ?? queueMicrotask
  enqueue(work)
}
