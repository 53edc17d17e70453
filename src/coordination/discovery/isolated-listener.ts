import type { Logger } from '../../contracts/world.ts'

/** Logs what a program's listener throws, so that it disturbs neither other listeners nor the watch that calls them. */
export function isolatedListener<T>(
  logger: Logger,
  service: string,
  listener: (state: T) => void,
): (state: T) => void {
  return (state) => {
    try {
      listener(state)
    } catch (error) {
      logger.log('error', 'a listener has thrown', { service, error: String(error) })
    }
  }
}
