import type { CallerOrigin } from '../../cluster/access/access-control.ts'
import type { PrincipalRef } from '../../cluster/access/principal.ts'
import { parseToken } from '../../cluster/access/token.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { EndpointHost } from '../endpoints/endpoint-host.ts'
import { etcdError } from './etcd-status.ts'
import { SignInTokens } from './sign-in-tokens.ts'

/** Identifies etcd's callers: by the user that a token names, or else by the common name of their certificate. */
export class EtcdCallers {
  readonly #endpointHost: EndpointHost
  readonly #tokens: SignInTokens

  constructor(endpointHost: EndpointHost) {
    this.#endpointHost = endpointHost
    this.#tokens = new SignInTokens(endpointHost)
  }

  /** Checks a password, and resolves with a token. */
  async signIn(user: string, password: string, origin: CallerOrigin): Promise<string> {
    const { access } = this.#endpointHost.node
    await this.#endpointHost.caughtUp()
    if (!access.isEnabled) throw etcdError('authNotEnabled')
    const principal = await this.#endpointHost.signIn({ user, password }, origin).catch((error: unknown) => {
      throw isAlthingError(error, 'unauthenticated') ? etcdError('authFailed') : error
    })
    // Access control was switched off meanwhile, so the password was not checked.
    if (principal[0] !== 'user') throw etcdError('authNotEnabled')
    return await this.#tokens.issue(principal)
  }

  /** Refuses with the errors that make etcd's clients sign in again. */
  identify(token: string | undefined, origin: CallerOrigin): PrincipalRef | Promise<PrincipalRef> {
    const givenToken = token === '' ? undefined : token
    return this.#known(givenToken, origin) ?? this.#identifyAfterCatchUp(givenToken, origin)
  }

  /** Identifies the caller from this node's replica, without catching up. */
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

  /** Catches up first: the replica may lack the user, the token's key, or the change that turned access control off. */
  async #identifyAfterCatchUp(token: string | undefined, origin: CallerOrigin): Promise<PrincipalRef> {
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
