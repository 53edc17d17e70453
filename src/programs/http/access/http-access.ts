import type { AccessControl, Credentials } from '../../../cluster/access/access-control.ts'
import type { PrincipalRef } from '../../../cluster/access/principal.ts'
import { authorizeCommand, authorizeRead, needAny } from '../../../cluster/access/requirements.ts'
import { equalSecrets } from '../../../cluster/access/token.ts'
import { hostOf } from '../../../core/contracts/address.ts'
import {
  type AlthingError,
  asAlthingError,
  invalidArgument,
  refusal,
} from '../../../core/contracts/errors.ts'
import type { RangeRequest, TxnRequest } from '../../../core/contracts/store.ts'
import { clientRange } from '../../../core/model/system-keys.ts'
import type { HttpCaller } from '../../../server/http/access/caller-context.ts'
import type { CallerStores } from '../../../server/http/access/caller-stores.ts'
import { missingConsoleToken } from '../../../server/http/access/console-token.ts'
import type { LoginSessions } from './login-sessions.ts'
import { type Route, type RouteAccess, takesStream } from '../../../server/http/route.ts'
import { auditedOperation } from '../../../cluster/operating/audited-operation.ts'
import { assertOwnPage } from './origin-guard.ts'

export type HttpReach = 'local' | 'protected' | 'open'

export interface HttpAccessOptions {
  readonly control: AccessControl
  readonly stores: CallerStores
  readonly logins: LoginSessions
  /** `'local'`: only this machine reaches the address. `'protected'`: others do too, so nothing is served without access control. `'open'`: others do, and that is wanted. */
  readonly reach: HttpReach
  /** Callers must present it while access control is off. Absent: they need nothing. */
  readonly consoleToken?: string | undefined
}

/** One request, as far as access is concerned. */
export interface AskedRoute {
  readonly request: Request
  readonly route: Pick<Route, 'access' | 'id' | 'body' | 'path' | 'needsNoToken'>
  readonly changesState: boolean
  /** `host:port` */
  readonly remoteAddress: string
  /** The console's token, if the path began with it. */
  readonly addressToken?: string | undefined
}

/** A request whose caller may make it. */
export interface AdmittedRequest {
  readonly caller: HttpCaller
  /** For the audit log. */
  readonly name: string
  /** When it has been answered. What streams on holds the caller by itself ({@link HttpCaller.hold}). */
  release(): void
}

/** Decides who may call the routes. */
export interface RouteGuard {
  /** Throws `permission-denied` for a request that another site's page made. */
  checkOrigin(request: Request, changesState: boolean): void
  admit(asked: AskedRoute): Promise<AdmittedRequest>
  /** Runs an operator's action, and records it. */
  audited<T>(operation: AuditedCall, work: () => Promise<T>): Promise<T>
}

export type AuditedCall = Parameters<typeof auditedOperation>[1]

/** A page's script can add it to its own requests. A form or a link cannot, and other sites' scripts would be asked for leave first. */
export const pageHeader = 'x-althing-console'

/** Who calls the HTTP face, and whether it may ask for a route at all; what it may do there is decided by the nodes, key by key. */
export class HttpAccess implements RouteGuard {
  readonly control: AccessControl
  readonly logins: LoginSessions
  readonly #stores: CallerStores
  readonly #needsAccessControl: boolean
  readonly #isOpenToOthers: boolean
  readonly #consoleToken: string | undefined

  constructor(options: HttpAccessOptions) {
    this.control = options.control
    this.logins = options.logins
    this.#stores = options.stores
    this.#needsAccessControl = options.reach === 'protected'
    this.#isOpenToOthers = options.reach === 'open'
    this.#consoleToken = options.consoleToken
  }

  /** Callers have to sign in, or somebody has said that they need not, although other machines can reach the address. */
  get isProtected(): boolean {
    return this.control.isEnabled || this.#isOpenToOthers
  }

  checkOrigin(request: Request, changesState: boolean): void {
    assertOwnPage(request, changesState, this.isProtected)
  }

  audited<T>(operation: AuditedCall, work: () => Promise<T>): Promise<T> {
    return auditedOperation(this.control.audit, operation, work)
  }

  /** Rejects with `unauthenticated`, `permission-denied`, `overloaded` or `unavailable`. The caller of this calls `release`. */
  async admit(asked: AskedRoute): Promise<AdmittedRequest> {
    const { principal, isByCookie } = await this.#identify(asked)
    const access = asked.route.access ?? 'caller'
    const name = this.#authorize(principal, access, asked)
    this.#count(name, asked)
    const { store, sharded, service, release } = this.#stores.take(principal)
    const revoked = new AbortController()
    const stop = this.#whenRevoked(principal, access, isByCookie ? asked.request : undefined, (reason) =>
      revoked.abort(reason),
    )
    let holds = 1
    const letGo = (): void => {
      holds--
      if (holds > 0) return
      stop()
      release()
    }
    const hold = (): (() => void) => {
      holds++
      return once(letGo)
    }
    return {
      caller: {
        principal,
        store,
        sharded,
        service,
        isReader: this.#isReader(principal),
        revoked: revoked.signal,
        hold,
      },
      name,
      release: once(letGo),
    }
  }

  /** A read of this node's own copy: the only one that does not pass through a session. */
  authorizeOwnRead(principal: PrincipalRef, request: RangeRequest): RangeRequest {
    const range = clientRange(request)
    const { control } = this
    const caller = control.principal(principal)
    if (control.isEnabled && !caller.isNode) authorizeRead(caller.rightsIn(undefined), range)
    return range
  }

  /** For a transaction on another store. Throws `permission-denied` if the main store would. */
  authorizeTxn(principal: PrincipalRef, { compare = [], then = [], else: otherwise = [] }: TxnRequest): void {
    const caller = this.control.principal(principal)
    if (this.control.isEnabled && !caller.isNode)
      authorizeCommand(
        caller.rightsIn(undefined),
        { type: 'txn', compare, then, else: otherwise, session: 0, sequence: 0, acknowledged: 0 },
        () => undefined,
      )
  }

  /** The caller by its `Authorization` header, or the cookie of the console. */
  async #identify(asked: AskedRoute): Promise<{ principal: PrincipalRef; isByCookie: boolean }> {
    const { request, remoteAddress, changesState } = asked
    if (this.#needsAccessControl && !this.control.isEnabled) {
      throw refusal(
        'permission-denied',
        'access control is off, and this address can be reached from other machines: switch it on (`althing access enable`), or start the node with --http-insecure',
      )
    }
    const token = this.#consoleToken
    if (token !== undefined && !this.control.isEnabled && presentsToken(asked, token))
      return { principal: await this.control.authenticate({}, { remoteAddress }), isByCookie: false }
    const header = request.headers.get('authorization')
    const byCookie = header === null ? this.logins.principal(request) : undefined
    if (byCookie === undefined) {
      const credentials = header === null ? {} : credentialsIn(header)
      const principal = await this.control.authenticate(credentials, { remoteAddress })
      const isStranger = principal[0] === 'anonymous' && !this.control.isEnabled
      if (isStranger && token !== undefined && asked.route.needsNoToken !== true) throw missingConsoleToken()
      return { principal, isByCookie: false }
    }
    // A browser sends the cookie by itself, whoever made it send the request.
    if (changesState && request.headers.get(pageHeader) === null) {
      throw refusal(
        'permission-denied',
        `a write that is authenticated by a session cookie needs the header ${pageHeader}, which protects against cross-site request forgery`,
      )
    }
    return { principal: byCookie, isByCookie: true }
  }

  #isReader(ref: PrincipalRef): boolean {
    const principal = this.control.principal(ref)
    if (!this.control.isEnabled || principal.isNode) return false
    const rights = principal.rightsIn(undefined)
    return !rights.has('write') && !rights.has('admin') && rights.covers('read', { key: '', end: null })
  }

  #authorize(ref: PrincipalRef, access: RouteAccess, { route, remoteAddress }: AskedRoute): string {
    try {
      return this.#nameOfAllowed(ref, access)
    } catch (error) {
      this.control.audit?.denied({
        who: this.control.nameOf(ref),
        from: remoteAddress,
        what: `http.${route.id}`,
      })
      throw error
    }
  }

  #nameOfAllowed(ref: PrincipalRef, access: RouteAccess): string {
    const { control } = this
    const principal = control.principal(ref)
    if (control.isEnabled && !principal.isNode) {
      const rights = principal.rightsIn(undefined)
      const seesAll = access === 'overview' && rights.covers('read', { key: '', end: null })
      if ((access === 'operator' || access === 'overview') && !seesAll) needAny(rights, 'admin')
    }
    return principal.name
  }

  /** On the caller's limit for HTTP, which is as high as that of the cluster's own protocol, and beside it. Throws `overloaded`. */
  #count(name: string, { request, route, remoteAddress }: AskedRoute): void {
    const { limits } = this.control
    if (limits.isUnlimited) return
    const announced = request.headers.get('content-length')
    if (announced === null && takesStream(route))
      throw invalidArgument(
        'Content-Length',
        undefined,
        'given: this node has rate limits, and counts the bytes',
      )
    // A body whose length is not said counts as the longest that the route takes.
    const bytes =
      announced === null ? (request.body === null ? 0 : (route.body?.bytesMax ?? 0)) : Number(announced)
    limits.take(`${name === '' ? hostOf(remoteAddress) : name} (HTTP)`, Number.isFinite(bytes) ? bytes : 0)
  }

  /** Calls `revoked` when the caller may ask for such a route no more. Returns what takes it back. */
  #whenRevoked(
    principal: PrincipalRef,
    access: RouteAccess,
    byCookie: Request | undefined,
    revoked: (reason: AlthingError) => void,
  ): () => void {
    const stopFollowing = this.control.onChange(() => {
      try {
        this.#nameOfAllowed(principal, access)
      } catch (error) {
        revoked(asAlthingError(error))
      }
    })
    const signedOut = (): void => revoked(refusal('unauthenticated', 'the browser was signed out'))
    const stopLogin = byCookie === undefined ? () => {} : this.logins.follow(byCookie, signedOut)
    return () => {
      stopFollowing()
      stopLogin()
    }
  }
}

function once(work: () => void): () => void {
  let isDone = false
  return () => {
    if (isDone) return
    isDone = true
    work()
  }
}

/** Whether the request has the console's token, in its address or as a bearer token. */
export function presentsToken({ request, addressToken }: AskedRoute, token: string): boolean {
  const bearer = /^\s*bearer\s+(\S+)/i.exec(request.headers.get('authorization') ?? '')?.[1]
  return [addressToken, bearer].some((given) => given !== undefined && equalSecrets(given, token))
}

/** Throws `unauthenticated`. */
function credentialsIn(header: string): Credentials {
  const [scheme = '', value = ''] = header.trim().split(/\s+/, 2)
  if (scheme.toLowerCase() === 'bearer') return { token: value }
  if (scheme.toLowerCase() === 'basic') {
    const text = Buffer.from(value, 'base64').toString('utf8')
    const colon = text.indexOf(':')
    if (colon >= 0) return { user: text.slice(0, colon), password: text.slice(colon + 1) }
  }
  throw refusal('unauthenticated', 'the Authorization header is neither Bearer nor Basic')
}
