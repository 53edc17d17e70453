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

/** The identity of one ZooKeeper connection: a principal of the cluster, and any number of identities for ACLs. */
export class Caller implements ZnodeCaller {
  principal: PrincipalRef
  identities: readonly Identity[]
  readonly session: LeaseId
  readonly #endpointHost: EndpointHost
  readonly #origin: CallerOrigin
  readonly #fence: Compare
  #taken: CallerStore | undefined
  #wasAdmitted: boolean

  constructor(endpointHost: EndpointHost, origin: CallerOrigin, principal: PrincipalRef, session: Session) {
    this.#endpointHost = endpointHost
    this.#origin = origin
    this.#fence = session.fence
    this.principal = principal
    this.session = session.lease
    this.#wasAdmitted = this.rights !== undefined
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
    return this.#wasAdmitted && this.rights === undefined
  }

  /** Throws `overloaded`. */
  get store(): EndpointStore {
    this.#taken ??= this.#endpointHost.take(this.principal)
    return this.#taken.store
  }

  /** The session's fence, if the caller may read its key, which a condition requires. */
  get fence(): Compare | undefined {
    return this.rights?.covers('read', { key: this.#fence.key }) === true ? this.#fence : undefined
  }

  /** Checks the credentials and resolves with whether they are valid. Rejects if that cannot be decided now. */
  async addAuth({ scheme, auth }: RequestOf<'auth'>): Promise<boolean> {
    // These identities come from the connection itself.
    if (scheme === 'ip' || scheme === 'x509') return this.identities.some((each) => each.scheme === scheme)
    if (auth === null || auth.length > maxAuthBytes) return false
    const text = Buffer.from(auth).toString('utf8')
    if (scheme === 'token') return await this.#signIn({ token: text })
    if (scheme !== 'digest') return false
    const [user = '', ...rest] = text.split(':')
    if (!(await this.#signIn({ user, password: rest.join(':') }))) return false
    const identity = digestIdentity(auth)
    const others = this.identities.filter(({ scheme, id }) => scheme !== 'digest' || id !== identity.id)
    if (others.length >= maxIdentities) return false
    this.identities = [...others, identity]
    return true
  }

  release(): void {
    this.#taken?.release()
    this.#taken = undefined
  }

  async #signIn(credentials: Credentials): Promise<boolean> {
    // The handshake has brought this replica up to date. If access control comes on later, the connection is outdated.
    if (!this.#endpointHost.node.access.isEnabled) return true
    try {
      this.principal = await this.#endpointHost.signIn(credentials, this.#origin)
    } catch (error) {
      if (isAlthingError(error, 'unauthenticated') || isAlthingError(error, 'permission-denied')) return false
      throw error
    }
    this.#wasAdmitted = true
    this.release()
    return true
  }
}
