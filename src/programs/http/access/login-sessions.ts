import type { PrincipalRef } from '../../../cluster/access/principal.ts'
import { hashOf } from '../../../cluster/access/token.ts'
import type { World } from '../../../core/contracts/world.ts'

type SessionWorld = Pick<World, 'clock' | 'random' | 'timers'>

interface Login {
  readonly principal: PrincipalRef
  readonly endsAtMs: number
  /** Callbacks for the end of the session. */
  readonly followers: Set<() => void>
}

export const loginLifeMs = 12 * 3_600_000
/** Beyond this many sessions, the oldest is signed out. */
const maxLogins = 1_000
/** The limit for one token or user, so that no caller can sign out all others. */
const maxLoginsPerCaller = 20

/**
 * The sessions of browsers that have signed in at the console. A page cannot send a token with an event stream, and
 * should not keep one. Its cookie is random, hidden from scripts and other sites, and valid only on this node.
 * Permissions are looked up for each request, so a revoked token also ends its sessions.
 */
export class LoginSessions {
  readonly #world: SessionWorld
  readonly #name: string
  readonly #isSecure: boolean
  /** By the hash of the cookie, oldest first. */
  readonly #logins = new Map<string, Login>()

  /** With `isSecure`, the pages are served over TLS, and the cookie is sent only that way. */
  constructor(world: SessionWorld, node: number, isSecure: boolean) {
    this.#world = world
    this.#name = `althing-login-${node}`
    this.#isSecure = isSecure
  }

  get count(): number {
    return this.#logins.size
  }

  /** Starts a session, and returns its `Set-Cookie` header. The page's `origin` shows whether a proxy has added TLS. */
  begin(principal: PrincipalRef, origin = ''): string {
    this.#makeRoom(principal)
    const secret = Buffer.from(this.#world.random.bytes(32)).toString('base64url')
    const endsAtMs = this.#world.clock.monotonicMs() + loginLifeMs
    this.#logins.set(hashOf(secret), { principal, endsAtMs, followers: new Set() })
    return this.#cookie(secret, loginLifeMs / 1_000, origin.startsWith('https:'))
  }

  /** Ends the request's session, and returns a `Set-Cookie` header that deletes the cookie. */
  end(request: Request): string {
    const key = this.#keyIn(request)
    if (key !== undefined) this.#end(key)
    return this.#cookie('', 0)
  }

  principal(request: Request): PrincipalRef | undefined {
    const key = this.#keyIn(request)
    return key === undefined ? undefined : this.#valid(key)?.principal
  }

  /** Calls `ended` when the request's session ends. Returns a function that stops watching. */
  follow(request: Request, ended: () => void): () => void {
    const key = this.#keyIn(request)
    const login = key === undefined ? undefined : this.#valid(key)
    if (key === undefined || login === undefined) return () => {}
    const leftMs = login.endsAtMs - this.#world.clock.monotonicMs()
    const timer = this.#world.timers.after(leftMs, () => this.#end(key))
    login.followers.add(ended)
    return () => {
      timer.cancel()
      login.followers.delete(ended)
    }
  }

  #valid(key: string): Login | undefined {
    const login = this.#logins.get(key)
    if (login === undefined || login.endsAtMs > this.#world.clock.monotonicMs()) return login
    this.#end(key)
    return undefined
  }

  #end(key: string): void {
    const login = this.#logins.get(key)
    this.#logins.delete(key)
    for (const follower of [...(login?.followers ?? [])]) follower()
  }

  #makeRoom(principal: PrincipalRef): void {
    const name = JSON.stringify(principal)
    const isOwn = ([, login]: [string, Login]): boolean => JSON.stringify(login.principal) === name
    const ofCaller = [...this.#logins].filter(isOwn).map(([key]) => key)
    const [oldestOfAll] = this.#logins.keys()
    if (ofCaller.length >= maxLoginsPerCaller) this.#end(ofCaller[0] as string)
    else if (this.#logins.size >= maxLogins) this.#end(oldestOfAll as string)
  }

  #keyIn(request: Request): string | undefined {
    const cookies = (request.headers.get('cookie') ?? '').split(';').map((part) => part.trim())
    const own = cookies.find((cookie) => cookie.startsWith(`${this.#name}=`))
    return own === undefined ? undefined : hashOf(own.slice(this.#name.length + 1))
  }

  #cookie(value: string, seconds: number, isBehindTls = false): string {
    const secure = this.#isSecure || isBehindTls ? '; Secure' : ''
    return `${this.#name}=${value}; Path=/; HttpOnly; SameSite=Strict; Max-Age=${seconds}${secure}`
  }
}
