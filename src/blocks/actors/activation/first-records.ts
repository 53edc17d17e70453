// A timer or an ending needs more than the actor's state. The read that wakes the actor brings that along.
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

/** `found` has the values of {@link firstRecordsOf}. */
export function keepFirstRecords(
  actor: Activation,
  keys: readonly string[],
  found: readonly (KeyValue | undefined)[],
): void {
  for (const [index, key] of keys.entries()) Draft.preload(actor, key, found[index])
  // The first start of owned work has listed the actor.
  if (found[1] !== undefined) Draft.noteListed(actor)
}
