// Deletes the stored tells that wait for an actor which is being destroyed, since they would bring it back. The actor
// is busy meanwhile, so none of them starts.
import { prefixRange } from '../../../core/base/bytes.ts'
import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import { hasKeys } from '../../../core/block/range-pages.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import { type MailRecord, orderOf } from '../actor-keys.ts'
import { builtIn } from '../actor-parts.ts'
import { Write } from '../storage/write.ts'
import type { Draft } from './draft.ts'

/** A page of this many of the largest tells stays below the limit of one read. */
const pageSize = 60
/** How long to wait for tells from other stores. One that is down must not hold up the destroy. */
const transitMs = 2_000

/** Deletes the actor's stored tells. If the destroy is itself one, at `requestKey`, later tells from others stay. */
export async function discardPendingTells(draft: Draft, requestKey: string | undefined): Promise<void> {
  const { actor, silo } = draft
  const { key: start, end } = prefixRange(silo.kind.keys.of('mail', actor.partition.index))
  const limit = Math.min(pageSize, silo.writer.room.operations)
  await actor.lastWrite?.ended
  const relayed = await awaitRelayedTells(draft)
  await actor.partition.store.catchUp()
  const [request] = requestKey === undefined ? [] : await draft.read({ key: requestKey })
  for (let key = start; ;) {
    const kvs = await draft.read({ key, end, limit })
    const write = new Write(actor)
    for (const kv of kvs) {
      const { id, method, from } = objectFromBytes<MailRecord>(kv.value) ?? {}
      if (id !== actor.id || method === builtIn.destroy) continue
      const { key: destroyKey = '', modRevision = Infinity } = request ?? {}
      // A move or a migration gives many keys one revision.
      const isEarlier =
        kv.modRevision < modRevision || (kv.modRevision === modRevision && kv.key < destroyKey)
      if (from === id || isEarlier || relayed.has(orderOf(kv.key))) write.put(kv.key, undefined)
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

/** Waits for the tells in transit from other partitions to arrive, and returns the last segments of their keys. */
async function awaitRelayedTells({ actor, silo }: Draft): Promise<ReadonlySet<string>> {
  const orders = new Set<string>()
  const { homes } = silo.view
  if (homes === undefined) return orders
  const endMs = silo.nowMs + transitMs
  const channels = homes.of.map((home, from) => ({
    home,
    ...prefixRange(silo.kind.keys.of('relay', from, `/${actor.partition.index}/`)),
  }))
  const awaitIn = async (name: string): Promise<void> => {
    const store = await silo.homes.locator.open(name)
    const reads = channels.flatMap(({ home, ...span }) =>
      home === name ? { op: 'range' as const, ...span } : [],
    )
    const keys: string[] = []
    while (reads.length > 0) {
      const { replies } = await store.txn({ then: reads.splice(0, silo.limits.txnOperationsMax) })
      for (const { key, value } of replies.flatMap((reply) => (reply.op === 'range' ? reply.kvs : [])))
        if (objectFromBytes<MailRecord>(value)?.id === actor.id) keys.push(key)
    }
    for (const key of keys) orders.add(orderOf(key))
    for (const key of keys)
      while (silo.nowMs < endMs && !silo.signal.aborted && (await hasKeys(store, { key })))
        await silo.pause(10)
  }
  await settledWithin(silo.world, Promise.allSettled([...new Set(homes.of)].map(awaitIn)), transitMs)
  return orders
}
