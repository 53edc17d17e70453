import { hashOf, tokenMatches } from '../../cluster/access/token.ts'
import type { OpenedStore } from '../../core/block/opened-store.ts'
import { isLoopback, parseAddress } from '../../core/contracts/address.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { HttpListener } from '../http-listener.ts'
import { credentialsIn } from '../http/access/http-access.ts'
import { loginRoutes } from '../http/access/login-routes.ts'
import { LoginSessions } from '../http/access/login-sessions.ts'
import { admittedListener, apiListenerLimits } from '../http/http-admission.ts'
import type { ConsoleAccess } from './console-guard.ts'
import type { ServeConsoleOptions } from './console-options.ts'
import type { ConsoleServer } from './serve-console.ts'
import { startConsole } from './store-console.ts'

const usualAddress = '127.0.0.1:7500'

/** Throws `invalid-argument`. `hint` says how to set the token. */
export function checkToken(token: string | undefined, listen: string | undefined, hint: string): void {
  const refuse = (message: string) => refusal('invalid-argument', message, { field: 'token' })
  parseAddress(listen ?? usualAddress, 'listen')
  if (token === undefined && !isLoopback(listen ?? usualAddress))
    throw refuse(`other machines can reach ${listen}, so the console needs a token: ${hint}`)
  if (token !== undefined && !(typeof token === 'string' && /^[!-~]{16,}$/.test(token)))
    throw refuse(
      'the token must be at least 16 printable ASCII characters without spaces; try `openssl rand -hex 24`',
    )
}

/** Starts a console on its own port. */
export async function listenAlone(
  opened: OpenedStore,
  options: Omit<ServeConsoleOptions, 'althing'>,
): Promise<ConsoleServer> {
  const { listen = usualAddress, token, tls, readOnly = false, alerts } = options
  checkToken(token, listen, 'set the option `token`')
  const { world } = opened.parts
  const { host: hostname, port } = parseAddress(listen, 'listen')
  // Cookies ignore ports, so consoles on one host need different cookie names.
  const logins = new LoginSessions(world, port || world.random.integer(1e5, 1e9), tls !== undefined)
  const access = tokenAccess(token, logins, readOnly)
  const moreRoutes = loginRoutes(
    () => logins,
    () => ({ user: access.isOpen ? '' : 'operator', accessControl: !access.isOpen }),
  )
  const app = await startConsole(opened, { mode: 'standalone', access, moreRoutes, readOnly, alerts })
  const serve = admittedListener(world, app.routes, app.fetch, { hostname, overrideGlobalObjects: false })
  const listener = await HttpListener.serve(serve, listen, {
    ...apiListenerLimits,
    tls,
    logger: world.logger,
  }).catch(async (error: unknown) => {
    await app.close()
    throw error
  })
  let closing: Promise<void> | undefined
  const close = (): Promise<void> =>
    (closing ??= listener
      .close()
      .then(() => app.close())
      .finally(() => opened.attached.delete(server)))
  const url = `${tls === undefined ? 'http' : 'https'}://${listener.address}/`
  const server = { url, close, [Symbol.asyncDispose]: close }
  opened.attached.add(server)
  return server
}

function tokenAccess(token: string | undefined, logins: LoginSessions, isReadOnly: boolean): ConsoleAccess {
  if (token === undefined)
    return { isOpen: true, identify: () => ({ name: '', isReadOnly, isAmbient: false }) }
  const hash = hashOf(token)
  return {
    isOpen: false,
    identify: ({ request }) => {
      const header = request.headers.get('authorization')
      const isAmbient = header === null
      const isKnown = isAmbient
        ? logins.principal(request) !== undefined
        : tokenMatches(credentialsIn(header).token ?? '', hash)
      if (!isKnown)
        throw refusal(
          'unauthenticated',
          "send the console's token in the header `Authorization: Bearer TOKEN`",
        )
      return { name: '', isReadOnly, isAmbient }
    },
  }
}
