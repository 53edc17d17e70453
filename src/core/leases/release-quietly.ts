import type { World } from '../contracts/world.ts'
import type { KeptLease } from './kept-lease.ts'

/** For a caller who has left already: waits a second at most, and never rejects. A lease that the store does not hear of ends by itself. */
export async function releaseQuietly({ logger }: Pick<World, 'logger'>, lease: KeptLease): Promise<void> {
  try {
    await lease.release({ timeoutMs: 1_000 })
  } catch (error) {
    logger.log('debug', 'could not revoke a lease; it will expire', {
      lease: lease.id,
      error: String(error),
    })
  }
}
