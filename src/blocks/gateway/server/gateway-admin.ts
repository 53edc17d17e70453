import { hostname } from 'node:os'
import { readStart } from '../../../core/base/read-start.ts'
import { isLoopback } from '../../../core/contracts/address.ts'
import { AlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { ServiceInstance } from '../../discovery/discovery-types.ts'

const replyTimeoutMs = 800
const maxReplyBytes = 4 * 1024 * 1024

/** The metadata that a gateway registers, so that its admin endpoint can be found from the same machine. */
export function adminMetadata(admin: string): Readonly<Record<string, string>> {
  return { admin, machine: hostname() }
}

/** Queries a local gateway's admin endpoint. Resolves to `undefined` for a 404, and rejects for other failures. */
export async function askGateway({ metadata }: ServiceInstance, target: string): Promise<unknown> {
  const { admin, machine = hostname() } = metadata
  // Anyone who may write to the store can set this address, so only loopback is ever contacted.
  if (admin === undefined || !isLoopback(admin))
    throw refusal(
      'unavailable',
      'cannot query the gateway: it has no admin address on this machine (see `althing gateway --admin`)',
    )
  if (machine !== hostname())
    throw refusal('unavailable', `the gateway runs on ${machine}, and can be queried only from that machine`)
  const { request } = await import('undici')
  const reply = await request(`http://${admin}${target}`, {
    headersTimeout: replyTimeoutMs,
    bodyTimeout: replyTimeoutMs,
  })
  const body = await readStart(reply.body, maxReplyBytes + 1)
  if (body.length > maxReplyBytes)
    throw new AlthingError('too-large', `the gateway's response is over ${maxReplyBytes} bytes`)
  if (reply.statusCode === 404) return undefined
  if (reply.statusCode !== 200)
    throw new AlthingError('unavailable', `the gateway answered with status ${reply.statusCode}`)
  return JSON.parse(body.toString('utf8'))
}
