import { STATUS_CODES } from 'node:http'
import type { Duplex } from 'node:stream'
import type { AlthingError } from '../../../core/contracts/errors.ts'
import type { OutgoingReply } from './client.ts'

/** The body of a reply by which the gateway refuses a request: `{ "error": { "code", "message", ... } }`. */
function bodyOf(error: AlthingError): string {
  return `${JSON.stringify({ error: error.toJSON() })}\n`
}

/** Writes the head and body of a refusal. The caller ends the reply. */
export function refuseRequest(
  response: OutgoingReply,
  status: number,
  error: AlthingError,
  headers: Readonly<Record<string, string>>,
  keepsConnection: boolean,
): void {
  const body = bodyOf(error)
  const fields = {
    ...headers,
    'content-type': 'application/json; charset=utf-8',
    'content-length': String(Buffer.byteLength(body)),
    ...(keepsConnection ? {} : { connection: 'close' }),
  }
  response.writeHead(status, STATUS_CODES[status] ?? 'Error', Object.entries(fields).flat())
  response.write(body)
}

/** Writes a refusal to a raw socket, and then closes it. */
export function refuseConnection(
  socket: Duplex,
  status: number,
  error: AlthingError,
  headers: Readonly<Record<string, string>> = {},
): void {
  if (!socket.writable) {
    socket.destroy()
    return
  }
  const body = bodyOf(error)
  const fields = {
    ...headers,
    'content-type': 'application/json; charset=utf-8',
    'content-length': String(Buffer.byteLength(body)),
    connection: 'close',
  }
  const lines = Object.entries(fields).map(([name, value]) => `${name}: ${value}\r\n`)
  const head = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? 'Error'}\r\n${lines.join('')}\r\n`
  socket.end(head + body, () => socket.destroy())
}
