import { assert } from '../../core/base/assert.ts'
import { errorFromJson } from '../../core/contracts/errors.ts'
import type { StoreReply } from '../../core/model/types.ts'

/** The reply of a command of the given type, or the error that the model refused it with. */
export function unwrapReply<Type extends Extract<StoreReply, { ok: true }>['type']>(
  reply: StoreReply,
  type: Type,
): Extract<StoreReply, { ok: true; type: Type }> {
  if (!reply.ok) throw errorFromJson(reply.error)
  assert(reply.type === type, 'a reply has the type of its command', { expected: type, type: reply.type })
  return reply as Extract<StoreReply, { ok: true; type: Type }>
}
