import { limits } from '../limits.ts'
import type { Audience, Listener, SharedPost } from '../timelines/audience.ts'

/** What a client presents to start or resume a session. */
export interface SessionClaim {
  readonly secret: string
  /** The pushes that it has received in this session, one for each recipient. */
  readonly pushes: number
}

/** The link that a session is on. */
export interface Carrier extends Listener {
  /** The client has resumed on another link. */
  replaced(): void
}

export const resumeMs = 10_000
export const keptPushes = 20_000

/** The agents that are attached to a link. With a secret, it outlasts the link and keeps its last pushes. */
export class LinkSession implements Listener {
  readonly attached = new Set<string>()
  readonly secret: string | undefined
  carrier: Carrier | undefined
  expiry: NodeJS.Timeout | undefined
  readonly #posts: SharedPost[] = []
  readonly #handles: string[] = []
  #pushes = 0

  constructor(secret: string | undefined) {
    this.secret = secret
  }

  hear(post: SharedPost, handle: string): void {
    this.carrier?.hear(post, handle)
    if (this.secret === undefined) return
    const slot = this.#pushes++ % keptPushes
    this.#posts[slot] = post
    this.#handles[slot] = handle
  }

  canReplay(from: number): boolean {
    return from <= this.#pushes && this.#pushes - from <= keptPushes
  }

  replay(from: number): void {
    for (let push = from; push < this.#pushes; push++)
      this.carrier?.hear(
        this.#posts[push % keptPushes] as SharedPost,
        this.#handles[push % keptPushes] as string,
      )
  }
}

/** A worker's link sessions. A client that loses its gateway resumes through another, and none of its agents signs in again. */
export class LinkSessions {
  readonly #audience: Pick<Audience, 'removeAll'>
  readonly #bySecret = new Map<string | undefined, LinkSession>()

  constructor(audience: Pick<Audience, 'removeAll'>) {
    this.#audience = audience
  }

  canResume({ secret, pushes }: SessionClaim): boolean {
    return this.#bySecret.get(secret)?.canReplay(pushes) === true
  }

  /** Resumes the claimed session if possible, and otherwise starts an empty one. */
  join(carrier: Carrier, claim: SessionClaim | undefined): LinkSession {
    const { secret, pushes = 0 } = claim ?? {}
    const known = this.#bySecret.get(secret)
    const session = known?.canReplay(pushes) === true ? known : new LinkSession(secret)
    known?.carrier?.replaced()
    if (known !== undefined && known !== session) this.#end(known)
    if (secret !== undefined) this.#bySecret.set(secret, session)
    clearTimeout(session.expiry)
    session.carrier = carrier
    session.replay(pushes)
    return session
  }

  leave(carrier: Carrier, session: LinkSession): void {
    if (session.carrier !== carrier) return
    session.carrier = undefined
    const hasRoom = this.#bySecret.size <= 2 * limits.maxLinks
    if (session.secret === undefined || session.attached.size === 0 || !hasRoom) this.#end(session)
    else session.expiry = setTimeout(() => this.#end(session), resumeMs).unref()
  }

  #end(session: LinkSession): void {
    clearTimeout(session.expiry)
    session.carrier = undefined
    this.#bySecret.delete(session.secret)
    void this.#audience.removeAll(session.attached, session)
    session.attached.clear()
  }
}
