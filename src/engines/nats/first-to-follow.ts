import type { Timer, Timers } from '../../core/contracts/world.ts'
import type { LogHandler } from './shared-log.ts'

const rivalAfterMs = 400

/**
 * Starts another reader whenever none has answered for a while, and keeps the first that does. For minutes after a server's
 * death, a cluster may still place a consumer there, and then never answers. It all ends when the first reader gives up.
 * `follow` must not call its handler before it has returned. Returns the way to stop.
 */
export function firstToFollow(
  timers: Pick<Timers, 'after'>,
  follow: (handler: LogHandler) => () => void,
  handler: LogHandler,
): () => void {
  const stops = new Map<number, () => void>()
  let timer: Timer | undefined
  let kept = 0
  const stopAllBut = (spared?: number): void => {
    timer?.cancel()
    timer = undefined
    for (const [number, stop] of stops) if (number !== spared) stop()
  }
  const answered = (number: number): LogHandler => {
    if (timer !== undefined) {
      kept = number
      stopAllBut(number)
    }
    return handler
  }
  const start = (number: number): void => {
    timer = timers.after(rivalAfterMs, () => start(number + 1))
    const stop = follow({
      following: () => answered(number).following(),
      message: (message) => answered(number).message(message),
      ended: (error) => {
        // A rival may be refused only because the account has no room for one more consumer.
        if (number !== kept) return
        stopAllBut(number)
        handler.ended(error)
      },
    })
    stops.set(number, stop)
  }
  start(0)
  return () => stopAllBut()
}
