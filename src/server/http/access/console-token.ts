// The token of a console that has no users. It may stand at the start of the path, so that one address serves
// browsers and programs alike. A cookie would also go to every other port of the machine.
import type { IncomingMessage, RequestListener } from 'node:http'
import { unescape } from 'node:querystring'
import { randomId } from '../../../core/block/names.ts'
import { type AlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'

const tokenPath = /^\/t\/([^/?]+)(.*)$/s
/** The token that was in each request's path. Node.js owns the requests, so they cannot carry it as a field. */
const addressTokens = new WeakMap<IncomingMessage, string>()

export function newConsoleToken(world: Pick<World, 'random'>): string {
  return randomId(world, 16)
}

/** Throws `invalid-argument` unless the token is long enough and printable. */
export function checkConsoleToken(token: unknown): void {
  if (typeof token === 'string' && /^[!-~]{16,}$/.test(token)) return
  throw refusal(
    'invalid-argument',
    "the console's token must be at least 16 printable ASCII characters without spaces; try `openssl rand -hex 24`",
    { field: 'token' },
  )
}

/** The address that opens a console without signing in. `origin` has no trailing slash. */
export function consoleAddress(origin: string, token: string | undefined): string {
  return token === undefined ? `${origin}/` : `${origin}/t/${encodeURIComponent(token)}/`
}

/** Wraps a listener to remove the token from each request's path, before any route, span or log line sees it. */
export function takingAddressTokens(listener: RequestListener): RequestListener {
  return (incoming, outgoing) => {
    const [, token, rest = ''] = tokenPath.exec(incoming.url ?? '') ?? []
    if (token === undefined) return listener(incoming, outgoing)
    // Adds the trailing slash, because the page's links are relative.
    if (!rest.startsWith('/')) return void outgoing.writeHead(302, { Location: `./${token}/` }).end()
    addressTokens.set(incoming, unescape(token))
    incoming.url = rest
    listener(incoming, outgoing)
  }
}

export function addressTokenOf(incoming: IncomingMessage | undefined): string | undefined {
  return incoming && addressTokens.get(incoming)
}

export function missingConsoleToken(): AlthingError {
  return refusal(
    'unauthenticated',
    'this console needs its token: use the address that it printed at its start, or send `Authorization: Bearer TOKEN`',
    { needs: 'console-token' },
  )
}
