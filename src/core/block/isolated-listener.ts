import { inHandlerContext } from './handler-context.ts'
import { callListener, logUserError } from '../contracts/log-user-error.ts'
import type { World } from '../contracts/world.ts'

/** Wraps a user's listener and logs what it throws, so that it disturbs neither other listeners nor the watch. */
export function isolatedListener<T>(
  world: Pick<World, 'logger' | 'isSimulated'> & Partial<Pick<World, 'clock'>>,
  service: string,
  listener: (state: T) => void,
): (state: T) => void {
  const failed = (error: unknown): void =>
    logUserError(world, 'error', 'a change listener threw; it stays subscribed', error, { service })
  const listen = inHandlerContext(world, listener)
  return (state) => callListener(() => listen(state), failed)
}
