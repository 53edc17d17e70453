import type { World } from '../contracts/world.ts'
import type { KeptLease } from './kept-lease.ts'

/** Releases a lease for a caller that has left. Waits at most a second and never rejects, since it expires anyway. */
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
