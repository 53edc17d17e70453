import { type AlthingError, asAlthingError, refusal, withOutcome } from '../../core/contracts/errors.ts'
import { type Method, forwardedFlag } from '../client/protocol.ts'
import type { GroupRoute } from '../groups/group-routes.ts'
import type { ClientSessionOptions } from './client-session.ts'
import type { ReplyChannel, StartFeed } from './reply-channel.ts'
import type { OwnedRequest } from './session-access.ts'
import type { GroupCopy } from '../store/group-copy.ts'
import { type StoreHost, storeOf } from '../store/store-host.ts'

type Options = Pick<ClientSessionOptions, 'access' | 'route' | 'isDraining'>

/** Decides when and where a request runs: once it is authorized, and here or at the leader. */
export class RequestDispatcher {
  readonly #options: Options
  readonly #replies: ReplyChannel

  constructor(options: Options, replies: ReplyChannel) {
    this.#options = options
    this.#replies = replies
  }

  /** Rejects a new client's request while the node is draining. Status and admin calls are exempt. */
  assertNotDraining(): void {
    if (this.#options.isDraining) throw refusal('unavailable', 'this node is being drained: use another')
  }

  follow(id: number, check: () => void, start: StartFeed): void {
    this.#replies.assertCanFollow(id)
    this.whenAllowed(id, check, () => this.#replies.follow(id, check, start))
  }

  /** The replication group that this connection's requests are routed to. */
  get route(): GroupRoute {
    return this.#options.route
  }

  /** This node's replica of the connection's group. Throws if there is none, or if it is not a key-value store. */
  get host(): StoreHost {
    return storeOf(this.copyOf(this.#options.route))
  }

  copyOf(route: GroupRoute): GroupCopy {
    this.assertNotDraining()
    return route.copy()
  }

  /**
   * Runs `work` as soon as the permission check passes. A failed check is repeated once this node has caught
   * up, in case the permission was just granted.
   */
  whenAllowed(id: number, check: () => void, work: () => void): void {
    const denial = this.#options.access.rehearse(check)
    if (denial === undefined) {
      work()
      return
    }
    this.#options.access.control
      .caughtUp()
      .catch(() => {
        throw denial
      })
      .then(() => {
        check()
        work()
      })
      .catch((error: unknown) => this.#replies.fail(id, asAlthingError(error)))
  }

  /** Runs the request on the leader. A new leader first applies earlier entries, to check current permissions. */
  atLeader(route: GroupRoute, request: OwnedRequest, work: () => void): void {
    if (this.#forwardUnlessLeader(route, request)) return
    const { group } = this.copyOf(route)
    if (group.isLeaderReady) {
      work()
      return
    }
    group.readBarrier((error) => {
      try {
        if (error !== undefined) throw withOutcome(error, 'none')
        if (!this.#forwardUnlessLeader(route, request)) work()
      } catch (cause) {
        this.#replies.fail(request.id, asAlthingError(cause))
      }
    })
  }

  /** Forwards the request if another node leads, and returns whether it did. Throws if no leader is known. */
  #forwardUnlessLeader(route: GroupRoute, request: OwnedRequest): boolean {
    const { role, leader, failure } = this.copyOf(route).group
    if (role === 'leader') return false
    const isForwarded = (request.flags & forwardedFlag) !== 0
    if (leader === 0 || isForwarded) {
      const problem = isForwarded
        ? 'this node is no longer the leader'
        : 'no leader is known: a quorum of the members is needed'
      throw failure ?? refusal('unavailable', problem, { leader })
    }
    const handler = {
      done: (error: AlthingError | undefined, body: unknown) =>
        this.#replies.reply(request.id, error, () => body),
    }
    const { method, timeoutMs, body, ref } = request
    route.link.forward(leader, method as Method, timeoutMs, body, handler, ref)
    return true
  }
}
