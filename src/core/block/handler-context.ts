import type { World } from '../contracts/world.ts'

/** Wraps a user's handler so that a test's time-skipping clock stands still while the handler runs. */
export function inHandlerContext<Given extends unknown[], Result>(
  { clock }: Partial<Pick<World, 'clock'>>,
  handler: (...given: Given) => Result,
): (...given: Given) => Result {
  if (clock?.standDuring === undefined) return handler
  return (...given) => {
    const result = handler(...given)
    clock.standDuring?.(result)
    return result
  }
}
