import type { Timer, Timers } from '../../core/contracts/world.ts'
import type { LogHandler } from './shared-log.ts'

const rivalAfterMs = 400

/**
 * Subscribes to the log with hedging: it starts another reader while none has answered, and keeps the first that
 * does. For minutes after a server's death, a cluster may still place a consumer there, which never answers. `follow`
 * must not call its handler synchronously. Returns a function that stops all readers.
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
        // Only the kept reader, or else the first, ends it: a rival may merely have exceeded the limit on consumers.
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
