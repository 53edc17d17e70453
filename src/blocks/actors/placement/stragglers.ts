// A straggler is an actor that stays on this host to finish a method after its partition has moved. It has a key on
// the host's lease, and the next owner loads the actor only once that is gone. `Dispatcher.deliverLate` serves it.
import { byteStringFromText } from '../../../core/base/bytes.ts'
import { deleteKey, putJson } from '../../../core/block/key-operations.ts'
import type { Compare } from '../../../core/contracts/store.ts'
import type { Activation } from '../activation/activation.ts'
import type { Silo } from '../hosting/silo.ts'
import { writeAsOwner } from './owner-keys.ts'

/** Guards the last write of a straggler. */
export interface LateFence {
  /** Comparisons that fail once another host may have loaded the actor. */
  readonly compare: readonly Compare[]
  /** The key at which the next owner reads the write's receipt. */
  readonly receiptKey: string
}

/** Registers stragglers, while this host still owns their closed partitions. Returns false if fencing fails. */
export async function keepStragglers(silo: Silo, actors: readonly Activation[]): Promise<boolean> {
  const fences = await Promise.all(
    actors.map((actor) => actor.partition.store.fenceStraggler(actor.id, keyOf(silo, actor))),
  )
  if (fences.includes(undefined)) return false
  for (const batch of batches(silo, actors)) {
    const partitions = [...new Set(batch.map(({ partition }) => partition))]
    const puts = batch.map((actor) => putJson(keyOf(silo, actor), {}, silo.lease.id))
    if (!(await writeAsOwner(silo, partitions, puts)))
      throw new Error('another host has taken over its actors')
  }
  for (const [index, actor] of actors.entries()) actor.extend().fence = fences[index]
  return true
}

/** Call it once their partitions are free. Passes each actor on as soon as its method's changes are stored. */
export async function passOnStragglers(silo: Silo, actors: readonly Activation[]): Promise<void> {
  const left = new Set(actors)
  while (left.size > 0 && !silo.signal.aborted) {
    const done = [...left].filter((actor) => silo.catalog.deactivateIfDone(actor))
    for (const actor of done) left.delete(actor)
    for (const batch of batches(silo, done))
      await silo.insist(() => silo.store.txn({ then: batch.map((actor) => deleteKey(keyOf(silo, actor))) }))
    // Delete in batches, because every process rebuilds its view of the directory at each deletion.
    await silo.pause(Math.max(20, left.size / 10))
  }
}

function keyOf(silo: Silo, { id, partition }: Activation): string {
  return `${silo.kind.keys.finishing}${partition.index}/${partition.token}/${silo.id}/${byteStringFromText(id)}`
}

function* batches({ limits }: Silo, actors: readonly Activation[]): Generator<readonly Activation[]> {
  const size = limits.txnOperationsMax
  for (let at = 0; at < actors.length; at += size) yield actors.slice(at, at + size)
}
