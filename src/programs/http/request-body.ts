import type { IncomingMessage } from 'node:http'
import { refusal } from '../../core/contracts/errors.ts'
import type { Timers } from '../../core/contracts/world.ts'

/** As long as Node.js gives a request by default. */
const bodyMs = 300_000

/** Cuts off a request whose body has not arrived in time. One that `isUnbounded` may take any time, while bytes keep coming. */
export function limitBodyTime(incoming: IncomingMessage, timers: Timers, isUnbounded: () => boolean): void {
  const { headers, socket } = incoming
  if (headers['content-length'] === undefined && headers['transfer-encoding'] === undefined) return
  let seen = socket.bytesRead
  const look = (): void => {
    if (incoming.complete) return
    if (isUnbounded() && socket.bytesRead > seen) timer = timers.after(bodyMs, look)
    else socket.destroy()
    seen = socket.bytesRead
  }
  let timer = timers.after(bodyMs, look)
  incoming.once('close', () => timer.cancel())
}

/** From Node's own stream: as a web stream it would be read far ahead. Throws `aborted` when the body breaks off. */
export async function* streamedBody(incoming: IncomingMessage): AsyncGenerator<Uint8Array> {
  try {
    // The connection stays, for the answer that says why the rest is not wanted.
    yield* incoming.iterator({ destroyOnReturn: false })
    if (incoming.complete) return
  } catch {
    // Whatever the reason, the caller has gone.
  }
  throw refusal('aborted', 'the connection closed before the request body was complete')
}
