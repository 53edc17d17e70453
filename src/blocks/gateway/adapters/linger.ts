import type { Timers } from '../../../core/contracts/world.ts'
import type { IncomingRequest, OutgoingReply } from './client.ts'
import { WaitTimer } from './wait-timer.ts'

const lingerMs = 30_000
const silenceMs = 2_000

/**
 * Ends a reply with `rest`. One that comes before the end of the request would be lost if the connection were closed on unread bytes, and browsers read it only when
 * they have sent all: so what still comes is read for a while, and dropped.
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
  // An end without a length must be written to be seen.
  if (response.chunkedEncoding) response.end()
  const total = new WaitTimer(timers)
  const silence = new WaitTimer(timers)
  const finish = (): void => {
    total.stop()
    silence.stop()
    request.off('data', listen).off('end', finish).off('close', finish)
    if (!response.writableEnded) response.end()
    if (!request.complete) request.destroy()
  }
  const listen = (): void => silence.start(silenceMs, finish)
  request.on('data', listen).on('end', finish).on('close', finish)
  total.start(lingerMs, finish)
  listen()
  request.resume()
}
