import { STATUS_CODES } from 'node:http'
import type { Duplex } from 'node:stream'
import type { AlthingError } from '../../../core/contracts/errors.ts'
import type { OutgoingReply } from './client.ts'
import { uncheckedHeadText } from './http-message-head.ts'

type Fields = Readonly<Record<string, string>>

/** The reply by which the gateway refuses a request. Its body is `{ "error": { "code", "message", ... } }`. */
function replyOf(status: number, error: AlthingError, headers: Fields, keepsConnection: boolean) {
  const body = `${JSON.stringify({ error: error.toJSON() })}\n`
  const fields = {
    ...headers,
    'content-type': 'application/json; charset=utf-8',
    'content-length': String(Buffer.byteLength(body)),
    ...(keepsConnection ? {} : { connection: 'close' }),
  }
  return { message: STATUS_CODES[status] ?? 'Error', fields: Object.entries(fields).flat(), body }
}

/** Writes the head and body of a refusal. The caller ends the reply. */
export function refuseRequest(
  response: OutgoingReply,
  status: number,
  error: AlthingError,
  headers: Fields,
  keepsConnection: boolean,
): void {
  const { message, fields, body } = replyOf(status, error, headers, keepsConnection)
  response.writeHead(status, message, fields)
  response.write(body)
}

/** Writes a refusal to a raw socket, and then closes it. */
export function refuseConnection(
  socket: Duplex,
  status: number,
  error: AlthingError,
  headers: Fields = {},
): void {
  if (!socket.writable) {
    socket.destroy()
    return
  }
  const { message, fields, body } = replyOf(status, error, headers, false)
  socket.end(`${uncheckedHeadText(`HTTP/1.1 ${status} ${message}`, fields)}\r\n${body}`, () =>
    socket.destroy(),
  )
}
