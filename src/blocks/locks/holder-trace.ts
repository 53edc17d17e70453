import { detached } from '../../core/base/async-context.ts'
import type { ByteString, KeySpan } from '../../core/base/bytes.ts'
import type { Store } from '../../core/contracts/store.ts'
import { currentOperation } from '../../core/contracts/tracing.ts'
import { decodeLockEntry } from './lock-entry.ts'

/** Keys sort nearly by their coming: the first party is among so many. */
const readMax = 4

/** Whoever waits in this line has the holder named in its trace. Nobody waits for that. */
export function traceHolder(store: Store, line: KeySpan, ownKey: ByteString): void {
  const operation = currentOperation()
  // Whoever only listens changes nothing of what is done.
  if (operation?.context === undefined) return
  const reading = detached(() =>
    store.range({ ...line, limit: readMax, skipCount: true }, { consistency: 'serializable' }),
  )
  reading.then(
    ({ kvs }) => {
      const [first] = kvs
        .filter(({ key }) => key !== ownKey)
        .sort((a, b) => a.createRevision - b.createRevision)
      const { owner, program, traceId } = (first && decodeLockEntry(first.value)) ?? {}
      const holder = owner ?? program
      operation.set({
        ...(holder === undefined ? {} : { 'althing.lock.holder': holder }),
        ...(traceId === undefined ? {} : { 'althing.lock.holder.trace_id': traceId }),
      })
    },
    () => {},
  )
}
