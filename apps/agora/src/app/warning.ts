import type { Althing } from '../althing.ts'

const quietMs = 60_000

/** For work that is simply tried again. Its failures are logged, at most once a minute. */
export function warningOf({ world }: Pick<Althing, 'world'>, message: string): (error: unknown) => void {
  let quietUntilMs = Number.NEGATIVE_INFINITY
  return (error) => {
    const nowMs = world.clock.monotonicMs()
    if (nowMs < quietUntilMs) return
    quietUntilMs = nowMs + quietMs
    world.logger.log('warn', message, { error: String(error) })
  }
}
