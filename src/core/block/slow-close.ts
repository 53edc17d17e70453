import type { World } from '../contracts/world.ts'

const slowMs = 10_000
const message = 'close() is still waiting for running work; a handler or loop must not await its own close()'

/** Warns if a `close()` that waits for handlers takes long: it may be waiting for its own caller. */
export function warningIfSlow(
  world: World,
  fields: Readonly<Record<string, string>>,
  closing: Promise<void>,
): Promise<void> {
  const slow = world.timers.after(slowMs, () => world.logger.log('warn', message, fields))
  return closing.finally(() => slow.cancel())
}
