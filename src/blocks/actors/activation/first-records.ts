// A timer, or the ending of a job or workflow, needs more records than the actor's state. When such a request wakes
// an actor, the read of its state fetches those records too.
import type { KeyValue } from '../../../core/contracts/store.ts'
import { builtIn } from '../actor-parts.ts'
import type { Silo } from '../hosting/silo.ts'
import { Draft } from '../methods/draft.ts'
import { workRecord } from '../methods/owned-work.ts'
import type { Activation } from './activation.ts'

export function firstRecordsOf({ kind }: Silo, { id, partition, mailbox }: Activation): string[] {
  const method = mailbox?.[0]?.method
  if (method !== builtIn.fireTimer && method !== builtIn.ended) return []
  const timers = kind.keys.of('timers', partition.index, id)
  return kind.ports.length === 0 ? [timers] : [timers, kind.keys.data(partition.index, id, workRecord)]
}

/** Caches the records in the actor. `found` has one entry for each key from {@link firstRecordsOf}. */
export function keepFirstRecords(
  actor: Activation,
  keys: readonly string[],
  found: readonly (KeyValue | undefined)[],
): void {
  for (const [index, key] of keys.entries()) Draft.preload(actor, key, found[index])
  // The second record exists once the actor has started work, which also wrote its key for listings.
  if (found[1] !== undefined) Draft.noteListed(actor)
}
