import type { BorrowedConnection } from '../../core/contracts/store.ts'

/**
 * Makes the methods that end `connection` wait for `first`. Returns a function that restores them.
 *
 * No fixed order of shutdown steps would do: one step, such as Fastify's `close`, may use Althing and then end the pool.
 */
export function deferDisconnect(
  { connection, closers }: BorrowedConnection,
  first: () => Promise<void>,
): () => void {
  const restorers = closers.map((name) => {
    const own = Object.getOwnPropertyDescriptor(connection, name)
    const close = Reflect.get(connection, name) as (...given: unknown[]) => unknown
    const deferred = async (...given: unknown[]): Promise<unknown> => {
      await first()
      return close.apply(connection, given)
    }
    Reflect.set(connection, name, deferred)
    return () => {
      if (Reflect.get(connection, name) !== deferred) return
      if (own === undefined) Reflect.deleteProperty(connection, name)
      else Reflect.defineProperty(connection, name, own)
    }
  })
  return () => {
    for (const restore of restorers) restore()
  }
}
