import type { Timers } from '../../../core/contracts/world.ts'
import type { IncomingRequest, OutgoingReply } from './client.ts'
import { WaitTimer } from './wait-timer.ts'

const lingerMs = 30_000
const silenceMs = 2_000

/**
 * Ends a reply with `rest`. If the request is still arriving, reads and drops it for a while (a lingering close).
 * Closing on unread bytes would lose the reply, and browsers read it only after they have sent everything.
 */
export function endReply(
  request: IncomingRequest,
  response: OutgoingReply,
  timers: Timers,
  rest?: Buffer,
): void {
  if (request.complete) {
    response.end(rest)
    return
  }
  if (rest !== undefined) response.write(rest)
  // A chunked reply is not complete for the client until its end is written.
  if (response.chunkedEncoding) response.end()
  const total = new WaitTimer(timers)
  const silence = new WaitTimer(timers)
  const finish = (): void => {
    total.stop()
    silence.stop()
    request.off('data', restartSilenceTimer).off('end', finish).off('close', finish)
    if (!response.writableEnded) response.end()
    if (!request.complete) request.destroy()
  }
  const restartSilenceTimer = (): void => silence.start(silenceMs, finish)
  request.on('data', restartSilenceTimer).on('end', finish).on('close', finish)
  total.start(lingerMs, finish)
  restartSilenceTimer()
  request.resume()
}
