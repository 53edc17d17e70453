import type { CallerOrigin } from '../../cluster/access/access-control.ts'
import type { PrincipalRef } from '../../cluster/access/principal.ts'
import { parseToken } from '../../cluster/access/token.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { EndpointHost } from '../endpoints/endpoint-host.ts'
import { etcdError } from './etcd-status.ts'
import { SignInTokens } from './sign-in-tokens.ts'

/** Who calls: the user that a token names, or else the common name of the connection's certificate. */
export class EtcdCallers {
  readonly #endpointHost: EndpointHost
  readonly #tokens: SignInTokens

  constructor(endpointHost: EndpointHost) {
    this.#endpointHost = endpointHost
    this.#tokens = new SignInTokens(endpointHost)
  }

  /** Resolves with a token. */
  async signIn(user: string, password: string, origin: CallerOrigin): Promise<string> {
    const { access } = this.#endpointHost.node
    await this.#endpointHost.caughtUp()
    if (!access.isEnabled) throw etcdError('authNotEnabled')
    const principal = await this.#endpointHost.signIn({ user, password }, origin).catch((error: unknown) => {
      throw isAlthingError(error, 'unauthenticated') ? etcdError('authFailed') : error
    })
    // Access control was switched off meanwhile, and nobody has looked at the password.
    if (principal[0] !== 'user') throw etcdError('authNotEnabled')
    return await this.#tokens.issue(principal)
  }

  /** Refuses with the errors on which etcd's clients sign in again. */
  identify(token: string | undefined, origin: CallerOrigin): PrincipalRef | Promise<PrincipalRef> {
    const shown = token === '' ? undefined : token
    return this.#known(shown, origin) ?? this.#identifyAnew(shown, origin)
  }

  /** By this node's copy as it is. */
  #known(token: string | undefined, origin: CallerOrigin): PrincipalRef | undefined {
    const { access } = this.#endpointHost.node
    const signed = token === undefined ? undefined : this.#tokens.read(token)
    const principal = signed ?? access.recognise(token === undefined ? {} : { token }, origin)
    if (principal === undefined || !access.isEnabled) return principal
    try {
      access.principal(principal)
      return principal
    } catch {
      return undefined
    }
  }

  /** This copy may lack the user, the key of the token, or the news that access control is off. */
  async #identifyAnew(token: string | undefined, origin: CallerOrigin): Promise<PrincipalRef> {
    if (token !== undefined && parseToken(token) !== undefined)
      return await this.#endpointHost.signIn({ token }, origin)
    const { access } = this.#endpointHost.node
    await this.#endpointHost.caughtUp()
    const principal = this.#known(access.isEnabled ? token : undefined, origin)
    if (principal !== undefined) return principal
    const certified = origin.identity?.kind === 'certificate' ? origin.identity.name : undefined
    access.audit?.denied({ who: certified ?? '', from: origin.remoteAddress, what: 'sign in' })
    if (token !== undefined) throw etcdError('invalidToken')
    throw etcdError(certified === undefined ? 'userEmpty' : 'permissionDenied')
  }
}
