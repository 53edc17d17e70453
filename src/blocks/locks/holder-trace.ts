import { detached } from '../../core/base/async-context.ts'
import type { ByteString, KeySpan } from '../../core/base/bytes.ts'
import type { Store } from '../../core/contracts/store.ts'
import { currentOperation } from '../../core/contracts/tracing.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { decodeLockEntry, type LockEntry } from './lock-entry.ts'

/** Keys sort nearly by their coming: the first party is among so many. */
const maxRead = 4
const secondLookMs = 250

/**
 * Names the holder in the waiter's trace, in the background. Cancel the result when the wait ends.
 * The first holder may be about to leave, so a long wait looks once more.
 */
export function traceHolder(
  { store, world }: { readonly store: Store; readonly world: World },
  line: KeySpan,
  ownKey: ByteString,
): Timer | undefined {
  const operation = currentOperation()
  // Whoever only listens changes nothing of what is done.
  if (operation?.context === undefined) return undefined
  const look = () => detached(() => holderOf(store, line, ownKey)).catch(() => undefined)
  let named: LockEntry | undefined
  const name = (entry: LockEntry | undefined): void => {
    if (entry === undefined) return
    // An attribute cannot be removed, so that of an earlier holder is emptied.
    const holder = entry.owner ?? entry.program ?? (named && '')
    const traceId = entry.traceId ?? (named?.traceId && '')
    named = entry
    operation.set({
      ...(holder === undefined ? {} : { 'althing.lock.holder': holder }),
      ...(traceId === undefined ? {} : { 'althing.lock.holder.trace_id': traceId }),
    })
  }
  void look().then(name)
  let timer = world.timers.after(secondLookMs, () => {
    const later = look()
    // Until then, the first holder may have caused most of the wait.
    timer = world.timers.after(secondLookMs, () => void later.then(name))
  })
  return { cancel: () => timer.cancel() }
}

async function holderOf(store: Store, line: KeySpan, ownKey: ByteString): Promise<LockEntry | undefined> {
  const { kvs } = await store.range(
    { ...line, limit: maxRead, skipCount: true },
    { consistency: 'serializable' },
  )
  const [first] = kvs.toSorted((a, b) => a.createRevision - b.createRevision)
  return first === undefined || first.key === ownKey ? undefined : decodeLockEntry(first.value)
}
