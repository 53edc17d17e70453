import { detached } from '../../core/base/async-context.ts'
import type { ByteString, KeySpan } from '../../core/base/bytes.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import type { Store } from '../../core/contracts/store.ts'
import { currentOperation } from '../../core/contracts/tracing.ts'
import type { Timer } from '../../core/contracts/world.ts'
import { decodeLockEntry, type LockEntry } from './lock-entry.ts'

/** Keys sort roughly by arrival, so the holder is among this many first keys. */
const maxRead = 4
const secondReadMs = 250

/**
 * Adds the lock's holder to a waiter's trace, in the background. Cancel the result when the wait ends. The first
 * holder may be about to leave, so a long wait reads the holder a second time.
 */
export function traceHolder(
  { store, world }: StoreParts,
  queue: KeySpan,
  ownKey: ByteString,
): Timer | undefined {
  const operation = currentOperation()
  // Tracing must not cause reads unless a span is being recorded.
  if (operation?.context === undefined) return undefined
  const readHolder = () => detached(() => holderOf(store, queue, ownKey)).catch(() => undefined)
  let previous: LockEntry | undefined
  const nameInTrace = (entry: LockEntry | undefined): void => {
    if (entry === undefined) return
    // An attribute cannot be removed. So if this holder lacks one that an earlier holder had, it is set to ''.
    const holder = entry.owner ?? entry.program ?? (previous === undefined ? undefined : '')
    const traceId = entry.traceId ?? (previous?.traceId === undefined ? undefined : '')
    previous = entry
    operation.set({
      ...(holder === undefined ? {} : { 'althing.lock.holder': holder }),
      ...(traceId === undefined ? {} : { 'althing.lock.holder.trace_id': traceId }),
    })
  }
  void readHolder().then(nameInTrace)
  let timer = world.timers.after(secondReadMs, () => {
    const later = readHolder()
    // The second holder is named only later, since until then the first may have caused most of the wait.
    timer = world.timers.after(secondReadMs, () => void later.then(nameInTrace))
  })
  return { cancel: () => timer.cancel() }
}

async function holderOf(store: Store, queue: KeySpan, ownKey: ByteString): Promise<LockEntry | undefined> {
  const { kvs } = await store.range(
    { ...queue, limit: maxRead, skipCount: true },
    { consistency: 'serializable' },
  )
  const [first] = kvs.toSorted((a, b) => a.createRevision - b.createRevision)
  return first === undefined || first.key === ownKey ? undefined : decodeLockEntry(first.value)
}
