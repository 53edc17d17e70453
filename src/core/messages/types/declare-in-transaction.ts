import { detached } from '../../base/async-context.ts'
import type { ByteString } from '../../base/bytes.ts'
import { reportFailure } from '../../contracts/background-failure.ts'
import { secondConnectionMs } from '../../contracts/sql-transaction.ts'
import type { Store } from '../../contracts/store.ts'
import { settledWithin } from '../../contracts/waiting.ts'
import type { World } from '../../contracts/world.ts'
import { changedDeclaration, declareType, typeKey } from './declared-types.ts'
import type { MessageType } from './message-type.ts'

/** Transactions share one wait for each of the user's types, or each would hold its connection for as long again. */
const waits = new WeakMap<MessageType, Promise<void>>()

/**
 * Declares a message type during a user's SQL transaction, and returns whether it was already declared. `read` uses
 * that transaction. The write needs a second connection, so it continues in the background if none is free.
 */
export async function declareInTransaction(
  { store, world }: { readonly store: Store; readonly world: World },
  type: MessageType,
  read: (key: ByteString) => Promise<Uint8Array | undefined>,
): Promise<boolean> {
  const key = typeKey(type.name)
  const value = await read(key)
  if (changedDeclaration(type, value && { key, value }) === undefined) return true
  const declared = detached(() => declareType(store, type)).catch((error: unknown) =>
    reportFailure(
      world,
      'could not register the schema of a message type in the store; its next use tries again',
      error,
      { type: type.name },
    ),
  )
  if (!waits.has(type)) waits.set(type, settledWithin(world, declared, secondConnectionMs))
  await waits.get(type)
  return false
}
