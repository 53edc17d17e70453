import type { IncomingMessage } from 'node:http'
import { refusal } from '../../core/contracts/errors.ts'
import type { Timers } from '../../core/contracts/world.ts'

/** The same as the default request timeout of Node.js. */
const bodyMs = 300_000

/** Disconnects a request whose body is late. If `isUnbounded`, it may take any time while bytes keep arriving. */
export function limitBodyTime(incoming: IncomingMessage, timers: Timers, isUnbounded: () => boolean): void {
  const { headers, socket } = incoming
  if (headers['content-length'] === undefined && headers['transfer-encoding'] === undefined) return
  let lastBytesRead = socket.bytesRead
  const check = (): void => {
    if (incoming.complete) return
    if (isUnbounded() && socket.bytesRead > lastBytesRead) timer = timers.after(bodyMs, check)
    else socket.destroy()
    lastBytesRead = socket.bytesRead
  }
  let timer = timers.after(bodyMs, check)
  incoming.once('close', () => timer.cancel())
}

/** Streams a body from Node's own stream, since a web stream reads far ahead. Throws `aborted` if it breaks off. */
export async function* streamedBody(incoming: IncomingMessage): AsyncGenerator<Uint8Array> {
  try {
    // Keeps the connection open, so that a response can say why the rest was refused.
    yield* incoming.iterator({ destroyOnReturn: false })
    if (incoming.complete) return
  } catch {
    // Whatever the reason, the caller has gone.
  }
  throw refusal('aborted', 'the connection closed before the request body was complete')
}
