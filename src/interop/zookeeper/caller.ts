// Who is calling on one ZooKeeper connection. Two checks apply to each request. The principal is a user of the Althing
// cluster, whose permissions (`rights`) cover store keys. The identities are what ACLs name.
import type { CallerOrigin, Credentials } from '../../cluster/access/access-control.ts'
import type { RightSet } from '../../cluster/access/grants.ts'
import type { PrincipalRef } from '../../cluster/access/principal.ts'
import { hostOf } from '../../core/contracts/address.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Compare, LeaseId } from '../../core/contracts/store.ts'
import type { CallerStore, EndpointHost, EndpointStore } from '../endpoints/endpoint-host.ts'
import type { RequestOf } from './records.ts'
import type { Session } from './session.ts'
import { digestIdentity } from './znodes-acl.ts'
import type { Identity, ZnodeCaller } from './znodes-types.ts'

const maxIdentities = 32
const maxAuthBytes = 4_096

/** Returns the caller's permissions, or `undefined` if it has not signed in or its sign-in is no longer valid. */
export function rightsOf({ node }: EndpointHost, principal: PrincipalRef): RightSet | undefined {
  try {
    return node.access.principal(principal).rightsIn(undefined)
  } catch (error) {
    if (isAlthingError(error, 'unauthenticated')) return undefined
    throw error
  }
}

export class Caller implements ZnodeCaller {
  principal: PrincipalRef
  identities: readonly Identity[]
  readonly session: LeaseId
  readonly #endpointHost: EndpointHost
  readonly #origin: CallerOrigin
  readonly #sessionFence: Compare
  #borrowedStore: CallerStore | undefined
  #hadAccess: boolean

  constructor(endpointHost: EndpointHost, origin: CallerOrigin, principal: PrincipalRef, session: Session) {
    this.#endpointHost = endpointHost
    this.#origin = origin
    this.#sessionFence = session.fence
    this.principal = principal
    this.session = session.lease
    this.#hadAccess = this.rights !== undefined
    const { identity, remoteAddress } = origin
    const certified = identity?.kind === 'certificate' ? [{ scheme: 'x509', id: `CN=${identity.name}` }] : []
    this.identities = [{ scheme: 'ip', id: hostOf(remoteAddress) }, ...certified]
  }

  get rights(): RightSet | undefined {
    return rightsOf(this.#endpointHost, this.principal)
  }

  // True if the client's sign-in was revoked, or access control was switched on. The client must reconnect, or its
  // watches would silently stop.
  get isOutdated(): boolean {
    return this.#hadAccess && this.rights === undefined
  }

  /** The store, acting as this principal. It is borrowed until `release`. Throws `overloaded` if none is free. */
  get store(): EndpointStore {
    this.#borrowedStore ??= this.#endpointHost.take(this.principal)
    return this.#borrowedStore.store
  }

  // A condition for writes that fails once the session has ended or moved to another connection. The store lets only
  // readers of a key compare it, so a caller who may not read the session's key gets none.
  get fence(): Compare | undefined {
    return this.rights?.covers('read', { key: this.#sessionFence.key }) === true
      ? this.#sessionFence
      : undefined
  }

  // Handles ZooKeeper's `auth` request. Resolves with whether the credentials are valid, and rejects if it cannot tell.
  async addAuth({ scheme, auth }: RequestOf<'auth'>): Promise<boolean> {
    // These identities come from the connection itself.
    if (scheme === 'ip' || scheme === 'x509') return this.identities.some((each) => each.scheme === scheme)
    if (auth === null || auth.length > maxAuthBytes) return false
    const text = Buffer.from(auth).toString('utf8')
    if (scheme === 'token') return await this.#signIn({ token: text })
    if (scheme !== 'digest') return false
    // `user:password` signs in to the cluster, and also adds an identity for ACLs.
    const [user = '', ...rest] = text.split(':')
    if (!(await this.#signIn({ user, password: rest.join(':') }))) return false
    const identity = digestIdentity(auth)
    const others = this.identities.filter(({ scheme, id }) => scheme !== 'digest' || id !== identity.id)
    if (others.length >= maxIdentities) return false
    this.identities = [...others, identity]
    return true
  }

  release(): void {
    this.#borrowedStore?.release()
    this.#borrowedStore = undefined
  }

  async #signIn(credentials: Credentials): Promise<boolean> {
    // Without access control, any credentials pass. If it is switched on later, `isOutdated` ends this connection.
    if (!this.#endpointHost.node.access.isEnabled) return true
    try {
      this.principal = await this.#endpointHost.signIn(credentials, this.#origin)
    } catch (error) {
      if (isAlthingError(error, 'unauthenticated') || isAlthingError(error, 'permission-denied')) return false
      throw error
    }
    this.#hadAccess = true
    // The borrowed store still acts as the previous principal.
    this.release()
    return true
  }
}
