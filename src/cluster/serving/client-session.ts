import { errorText } from '../../core/base/error-text.ts'
import { AlthingError, asAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Connection, Logger } from '../../core/contracts/world.ts'
import type { Member } from '../transport/peer-transport.ts'
import type { GroupRoute, GroupRoutes } from '../groups/group-routes.ts'
import type { NodeStatus } from '../node/node-status.ts'
import { auditedOperation } from '../operating/audited-operation.ts'
import type { Caller, OperatorCalls } from '../operating/operator-calls.ts'
import {
  decodeRequest,
  encodeBody,
  encodeMembers,
  encodeReply,
  encodeWelcome,
  forwardedFlag,
  groupVerbs,
  malformed,
  methods,
  replyStatus,
  type Request,
  type Welcome,
} from '../client/protocol.ts'
import type { OwnedRequest, SessionAccess } from './session-access.ts'
import type { ConsensusProtocol } from '../../protocols/consensus.ts'
import { requireCapability } from '../node/cluster-protocol.ts'
import type { NodeDuty } from '../node/node-plugin.ts'
import type { NodeAdmission } from './node-admission.ts'
import { ReplyChannel } from './reply-channel.ts'
import { RequestDispatcher } from './request-dispatcher.ts'
import { SessionAdmission } from './session-admission.ts'
import { StoreRequests } from './store-requests.ts'

export interface ClientSessionOptions {
  readonly connection: Connection
  readonly logger: Logger
  readonly admission: NodeAdmission
  /** The route to the group that the client asked for. */
  readonly route: GroupRoute
  readonly routes: GroupRoutes
  readonly duties: readonly NodeDuty[]
  /** True if the node was already draining when the client connected. */
  readonly isDraining: boolean
  /** The region that the client reports. */
  readonly region?: string
  /** The protocol, if this session is with the default store. Only that one may lack leadership transfer. */
  readonly protocol?: ConsensusProtocol | undefined
  readonly operators: OperatorCalls
  readonly access: SessionAccess
  /** Throws while the node must not serve data. */
  readonly assertServing?: (() => void) | undefined
  status(): NodeStatus
  block(peers: readonly number[]): void
  ended(): void
}

/** The part of a client session that request handlers can use. */
export type ServedSession = Pick<ClientSession, 'access' | 'gate' | 'replies' | 'region'>

/** The methods that are answered even while the node serves no data. */
const nodeMethods: ReadonlySet<number> = new Set([
  methods.status,
  methods.ping,
  methods.operate,
  methods.block,
  methods.cancel,
])

/** A node's side of one client connection. It decodes each request, admits it, and passes it to its handler. */
export class ClientSession {
  readonly #options: ClientSessionOptions
  readonly #connection: Connection
  readonly access: SessionAccess
  readonly replies: ReplyChannel
  readonly gate: RequestDispatcher
  readonly #store: StoreRequests
  readonly #admission: SessionAdmission
  #operationsInFlight = 0

  constructor(options: ClientSessionOptions) {
    this.#options = options
    this.#connection = options.connection
    this.access = options.access
    this.#admission = new SessionAdmission(options.admission, options.duties, {
      serve: (request) => this.#start(request),
      refuse: (id, error) => this.replies.fail(id, error),
      slowDown: (excess) => this.#connection.send(encodeReply(0, replyStatus.busy, excess)),
    })
    this.replies = new ReplyChannel({
      ...options,
      answered: (id) => this.#admission.answered(id),
      ended: () => {
        this.#admission.close()
        options.ended()
      },
    })
    this.gate = new RequestDispatcher(options, this.replies)
    this.#store = new StoreRequests(this, options.route)
    this.replies.listen((frame) => this.#receive(frame))
  }

  get region(): string | undefined {
    return this.#options.region
  }

  welcome(welcome: Welcome): void {
    this.#connection.send(encodeWelcome(welcome))
  }

  leaderChanged(leader: number): void {
    this.#connection.send(encodeReply(0, replyStatus.leader, leader))
  }

  membersChanged(members: readonly Member[], version: number): void {
    this.#connection.send(encodeReply(0, replyStatus.members, encodeMembers(members, version)))
  }

  /** Rechecks the caller's permissions after a change, and ends what is no longer allowed. */
  accessChanged(): void {
    if (this.replies.isClosed) return
    // Close the connection. The client reconnects, and then learns that its credentials are invalid.
    if (!this.access.isValid) {
      this.replies.cancelAll()
      // An admin operation, which may be the one that enabled access control, must send its reply first.
      if (this.#operationsInFlight === 0) this.close()
      return
    }
    this.replies.recheck()
  }

  close(): void {
    this.replies.close()
  }

  #transferLeadership(request: OwnedRequest): void {
    const to = memberFrom(request.body)
    const { protocol } = this.#options
    this.#runAdminOperation(request, 'transfer-leadership', to, async () => {
      if (protocol !== undefined) requireCapability(protocol, 'transfer', 'choose the leader')
      this.gate.host.group.transferLeadership(to)
      return null
    })
  }

  #receive(frame: Uint8Array): void {
    let request: Request
    try {
      request = decodeRequest(frame)
    } catch (error) {
      const reason = errorText(error)
      this.#options.logger.log('warn', 'closing a client connection: malformed request', {
        remote: this.#connection.remoteAddress,
        reason,
      })
      this.close()
      return
    }
    try {
      this.access.take(frame.byteLength)
      if (!this.replies.isClosed) this.#admission.admit(request)
    } catch (error) {
      this.replies.fail(request.id, asAlthingError(error))
    }
  }

  #start(request: Request): void {
    try {
      if (!nodeMethods.has(request.method)) this.#options.assertServing?.()
      this.#serve(this.access.owned(request))
    } catch (error) {
      this.replies.fail(request.id, asAlthingError(error))
    }
  }

  #serve(request: OwnedRequest): void {
    switch (request.method) {
      case methods.mutate:
        return this.#store.mutate(request)
      case methods.range:
        return this.#store.range(request)
      case methods.keepLeaseAlive:
        return this.#store.keepLeaseAlive(request)
      case methods.readTxn:
        return this.#store.readTxn(request)
      case methods.leases:
        return this.#store.leases(request)
      case methods.watch:
        return this.#store.watch(request)
      case methods.cancel:
        return this.replies.cancel(request.body)
      case methods.status:
        return this.gate.whenAllowed(
          request.id,
          () => this.access.authorizeStatus(request.ref),
          () => this.replies.reply(request.id, undefined, () => JSON.stringify(this.#options.status())),
        )
      case methods.transferLeadership:
        return this.#transferLeadership(request)
      case methods.block: {
        const peers = membersFrom(request.body)
        return this.#runAdminOperation(request, 'block', peers, async () => {
          this.#options.block(peers)
          return null
        })
      }
      case methods.ping:
        return this.replies.reply(request.id, undefined, () => null)
      case methods.operate:
        return this.#operate(request)
      case methods.groupCall:
        return this.#groupCall(request)
      default:
        return this.#pluginServing(request.method).serve(request, this)
    }
  }

  #pluginServing(method: number): NodeDuty {
    for (const duty of this.#options.duties) if (duty.method === method) return duty
    throw refusal(
      'incompatible-peer',
      `this node does not support request method ${method}; it may run an older release`,
    )
  }

  #operate(request: OwnedRequest): void {
    const [name, argument] = Array.isArray(request.body) ? (request.body as unknown[]) : []
    if (typeof name !== 'string') throw malformed('admin request')
    this.#runAdminOperation(request, name, argument, (caller) =>
      this.#options.operators.call(request.body, caller),
    )
  }

  /** Runs an admin operation once the caller's permission is checked, and audits it if it is of an audited kind. */
  #runAdminOperation(
    request: OwnedRequest,
    name: string,
    argument: unknown,
    work: (caller: Caller) => Promise<unknown>,
  ): void {
    const check = (): string => this.access.authorizeOperator(request.ref, name)
    this.gate.whenAllowed(request.id, check, () => {
      const { remoteAddress } = this.#connection
      const caller = { name: check(), remoteAddress, isForwarded: (request.flags & forwardedFlag) !== 0 }
      this.#operationsInFlight++
      const audit = this.#options.operators.isAudited(name) ? this.access.control.audit : undefined
      auditedOperation(audit, { name, argument, caller }, () => work(caller))
        .then(
          (answer) => this.replies.reply(request.id, undefined, () => answer),
          (error: unknown) => this.replies.fail(request.id, asAlthingError(error)),
        )
        .finally(() => {
          this.#operationsInFlight--
          this.accessChanged()
        })
    })
  }

  /** Serves a command, read or feed of a group whose data model has no methods of its own. */
  #groupCall(request: OwnedRequest): void {
    const { id, body, ref } = request
    const [name, verb, bytes] = Array.isArray(body) ? (body as unknown[]) : []
    if (typeof name !== 'string' || !(bytes instanceof Uint8Array))
      throw malformed('request to a replication group')
    const route = this.#options.routes.find(name)
    if (route === undefined) throw refusal('not-found', `there is no group ${name}`)
    const replica = this.gate.copyOf(route)
    const check = (): void =>
      this.access.authorizeGroup(ref, name, verb === groupVerbs.command ? 'write' : 'read')
    if (verb === groupVerbs.command && replica.command !== undefined) {
      const run = (): void =>
        replica.command?.(bytes, (error, reply) => this.replies.reply(id, error, () => reply))
      this.gate.atLeader(route, request, () => this.gate.whenAllowed(id, check, run))
    } else if (verb === groupVerbs.read && replica.read !== undefined) {
      const run = (error?: AlthingError): void => this.replies.reply(id, error, () => replica.read?.(bytes))
      this.gate.whenAllowed(id, check, () => replica.group.readBarrier(run))
    } else if (verb === groupVerbs.follow && replica.follow !== undefined) {
      const sink = { push: (part: Uint8Array) => this.replies.push(id, [encodeBody(part)]) }
      this.gate.follow(id, check, (isCancelled, started) =>
        replica.group.readBarrier((error) => {
          if (isCancelled()) return
          try {
            started(error, error === undefined ? replica.follow?.(bytes, sink) : undefined)
          } catch (refusal) {
            started(asAlthingError(refusal), undefined)
          }
        }),
      )
    } else
      throw refusal('invalid-argument', `the data model of group ${name} does not support this operation`)
  }
}

function memberFrom(value: unknown): number {
  if (typeof value !== 'number') throw malformed('member id')
  return value
}

function membersFrom(value: unknown): readonly number[] {
  if (!Array.isArray(value)) throw malformed('list of member ids')
  return value.map(memberFrom)
}
