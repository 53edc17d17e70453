import { assert } from '../../core/base/assert.ts'
import { errorFromJson } from '../../core/contracts/errors.ts'
import type { StoreReply } from '../../core/model/types.ts'

/** Returns a reply as the given type, or throws the error with which the model rejected the command. */
export function unwrapReply<Type extends Extract<StoreReply, { ok: true }>['type']>(
  reply: StoreReply,
  type: Type,
): Extract<StoreReply, { ok: true; type: Type }> {
  if (!reply.ok) throw errorFromJson(reply.error)
  assert(reply.type === type, 'a reply has the type of its command', { expected: type, type: reply.type })
  return reply as Extract<StoreReply, { ok: true; type: Type }>
}
