import { prefixRange } from '../../../core/base/bytes.ts'
import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import type { MailRecord } from '../actor-keys.ts'
import { builtIn } from '../actor-parts.ts'
import { Write } from '../storage/write.ts'
import type { Draft } from './draft.ts'

/** A page of the largest tells stays below the limit of one read. */
const pageSize = 60

/**
 * Deletes the tells that wait for an actor, since they would bring it back after its destruction. The actor is busy
 * meanwhile, so none of them starts. A stored request, at `requestKey`, spares what others have sent after it.
 */
export async function discardPendingTells(draft: Draft, requestKey: string | undefined): Promise<void> {
  const { actor, silo } = draft
  const { key: start, end } = prefixRange(silo.kind.keys.of('mail', actor.partition.index))
  const limit = Math.min(pageSize, silo.writer.room.operations)
  await actor.lastWrite?.ended
  await actor.partition.store.catchUp()
  const [request] = requestKey === undefined ? [] : await draft.read({ key: requestKey })
  for (let key = start; ; ) {
    const kvs = await draft.read({ key, end, limit })
    const write = new Write(actor)
    for (const kv of kvs) {
      const { id, method, from } = objectFromBytes<MailRecord>(kv.value) ?? {}
      if (id !== actor.id || method === builtIn.destroy) continue
      if (from === id || kv.modRevision < (request?.modRevision ?? Infinity)) write.put(kv.key, undefined)
    }
    if (write.values.size > 0) {
      draft.owner.changes()
      silo.writer.add(write)
      await actor.lastWrite?.ended
      // Throws if the store refused the write.
      draft.owner.changes()
      silo.deliveries.tells.forget(actor, [...write.values.keys()])
    }
    if (kvs.length < limit) return
    key = `${kvs.at(-1)?.key}\0`
  }
}
