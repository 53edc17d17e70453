// Receipts live in memory, so they last only a minute. A key that must last longer also gets a record of its own in the store.
import { createHash } from 'node:crypto'
import { textFromBytes } from '../../../core/base/bytes.ts'
import { insist } from '../../../core/block/insist.ts'
import type { ActorKind } from '../actor-kind.ts'
import { actorLimits, type ActorParts, longCallMark, type Request } from '../actor-parts.ts'
import { receiptName } from './receipts.ts'

/** A saga's nonce before the name of a step. A step may be repeated hours later, and its key may have come through other services. */
const stepKey = /[\da-f]{32}\./

/** Where the result of this call is kept. `undefined` if its receipt is enough. */
export function keptKeyOf(kind: ActorKind, request: Request): string | undefined {
  if (request.key === undefined || !(kind.keepsAllKeys || stepKey.test(request.key))) return undefined
  return kind.keys.results + createHash('sha256').update(receiptName(request)).digest('base64url')
}

/** The caller generated the key, because the call may outlast its receipt. */
export function isLongCall({ key }: Request): boolean {
  return key !== undefined && key.startsWith(longCallMark)
}

export function keepMsOf(kind: ActorKind, request: Request): number {
  return kind.hasTimeout && isLongCall(request) ? kind.maxCallMs + actorLimits.receiptMs : kind.keepKeysMs
}

/** The result as JSON, if the call has run before. */
export async function keptResult(
  { store, world }: ActorParts,
  key: string,
  signal: AbortSignal,
): Promise<string | undefined> {
  const [kv] = (await insist(world, signal, () => store.range({ key }, { signal }))).kvs
  return kv && textFromBytes(kv.value)
}
