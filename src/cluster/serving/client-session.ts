import { errorText } from '../../core/base/error-text.ts'
import {
  AlthingError,
  asAlthingError,
  invalidArgument,
  withOutcome,
  refusal,
} from '../../core/contracts/errors.ts'
import type { WatchBatch } from '../../core/contracts/store.ts'
import { type Connection, type Logger, maxFrameBytes } from '../../core/contracts/world.ts'
import { decodeCommand, encodeCommand } from '../../core/model/codec.ts'
import type { StoreCommand, StoreMutation } from '../../core/model/types.ts'
import { isReadOnly } from '../../core/model/txn.ts'
import { validateMutation, validateRange, validateRenewals } from '../../core/model/validate.ts'
import type { Member } from '../transport/peer-transport.ts'
import {
  encodeLeaseStatuses,
  encodeRangeReply,
  decodeRangeRequest,
  encodeStoreReply,
} from '../../core/model/wire.ts'
import type { Callback, Feed, GroupCopy } from '../store/group-copy.ts'
import { type Consistency, type StoreHost, storeOf } from '../store/store-host.ts'
import type { GroupRoute, GroupRoutes } from '../groups/group-routes.ts'
import type { NodeStatus } from '../node/node-status.ts'
import { auditedOperation } from '../operating/audited-operation.ts'
import type { Caller, OperatorCalls } from '../operating/operator-calls.ts'
import {
  decodeRequest,
  encodeBody,
  encodeError,
  encodeMembers,
  encodeRenewal,
  encodeReply,
  encodeReplyAround,
  encodeWelcome,
  forwardedFlag,
  groupVerbs,
  malformed,
  type Method,
  methods,
  replyStatus,
  type Request,
  type Welcome,
} from '../client/protocol.ts'
import { type BlockServer, rightFor } from '../../blocks/files/server/block-server.ts'
import type { ShardServer } from '../../blocks/shards/server/shard-server.ts'
import type { TopicServer } from '../../blocks/topics/server/topic-server.ts'
import type { OwnedRequest, SessionAccess } from './session-access.ts'
import { encodedPartsOf } from './watch-parts.ts'
import { decodeWatchRequest } from '../client/watch-request.ts'
import type { ConsensusProtocol } from '../../protocols/consensus.ts'
import { requireCapability } from '../node/cluster-protocol.ts'

export interface ClientSessionOptions {
  readonly connection: Connection
  readonly logger: Logger
  /** The group that the connection is about. */
  readonly route: GroupRoute
  readonly routes: GroupRoutes
  readonly topics: TopicServer
  readonly shards: ShardServer
  readonly blocks: BlockServer
  /** The node was being drained when the client came. */
  readonly isTooLate: boolean
  /** Where the client says that it is. */
  readonly region?: string
  /** In a session with group 1: its protocol. Every other group can hand its leadership over. */
  readonly protocol?: ConsensusProtocol | undefined
  readonly operators: OperatorCalls
  readonly access: SessionAccess
  /** Throws while the node may serve no data. */
  readonly assertServing?: (() => void) | undefined
  status(): NodeStatus
  block(peers: readonly number[]): void
  ended(): void
}

/** A watch, or a feed of another model. */
interface Following {
  /** Throws when the client may not follow it any more. */
  readonly check: () => void
  /** `undefined` while it is being set. */
  feed: Feed | undefined
}

/** Bytes waiting for a client past which its watchers are set aside until it has read them. */
const watchBytesMax = 1024 * 1024
/** Bytes waiting for a client past which it is cut off: it does not read its replies. */
const queuedBytesMax = 64 * 1024 * 1024
const watchersMax = 10_000
/** Answered even while the node serves no data. */
const nodeMethods: ReadonlySet<number> = new Set([
  methods.status,
  methods.ping,
  methods.operate,
  methods.block,
  methods.cancel,
])

/** One client's connection: decodes its requests, has them done here or by the leader, and sends the replies. */
export class ClientSession {
  readonly #options: ClientSessionOptions
  readonly #connection: Connection
  readonly #access: SessionAccess
  readonly #followed = new Map<number, Following>()
  /** Watches set aside until the client has read what it was sent, in the order in which they will go on. */
  readonly #pausedWatches = new Set<number>()
  /** {@link queuedBytesMax}, and on top of it what a batch left to be read. */
  #deafBytes = queuedBytesMax
  #operationsUnderWay = 0
  #isClosed = false

  constructor(options: ClientSessionOptions) {
    this.#options = options
    this.#connection = options.connection
    this.#access = options.access
    this.#connection.handle({
      frame: (frame) => this.#receive(frame),
      closed: () => this.#closed(),
      drained: () => this.#resumeWatches(),
    })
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

  /** What callers may do has changed: what this one may do no more ends now. */
  accessChanged(): void {
    if (this.#isClosed) return
    // A client that can show something else will: it connects anew, and is told there what is not valid any more.
    if (!this.#access.isValid) {
      for (const id of [...this.#followed.keys()]) this.#cancel(id)
      // The answer to what an operator has just done (switched access control on, perhaps) still has to leave.
      if (this.#operationsUnderWay === 0) this.close()
      return
    }
    for (const [id, { check }] of [...this.#followed]) {
      try {
        check()
      } catch (error) {
        this.#cancel(id)
        this.#fail(id, asAlthingError(error))
      }
    }
  }

  close(): void {
    this.#connection.close()
    this.#closed()
  }

  /** This node's copy of the connection's group. Throws where there is none, and where it holds no store. */
  get #host(): StoreHost {
    return storeOf(this.#copyOf(this.#options.route))
  }

  #transferLeadership(request: OwnedRequest): void {
    const to = memberFrom(request.body)
    const { protocol } = this.#options
    this.#operation(request, 'transfer-leadership', to, async () => {
      if (protocol !== undefined) requireCapability(protocol, 'transfer', 'choose the leader')
      this.#host.group.transferLeadership(to)
      return null
    })
  }

  #copyOf(route: GroupRoute): GroupCopy {
    if (this.#options.isTooLate) throw draining()
    return route.copy()
  }

  #closed(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    for (const { feed } of this.#followed.values()) feed?.close()
    this.#followed.clear()
    this.#pausedWatches.clear()
    this.#options.ended()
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
      this.#access.take(frame.byteLength)
      if (!nodeMethods.has(request.method)) this.#options.assertServing?.()
      this.#serve(this.#access.owned(request))
    } catch (error) {
      this.#fail(request.id, asAlthingError(error))
    }
  }

  #serve(request: OwnedRequest): void {
    switch (request.method) {
      case methods.mutate:
        return this.#mutate(request)
      case methods.range:
        return this.#range(request)
      case methods.keepLeaseAlive:
        return this.#keepLeaseAlive(request)
      case methods.readTxn:
        return this.#readTxn(request)
      case methods.leases:
        return this.#leases(request)
      case methods.watch:
        return this.#watch(request)
      case methods.cancel:
        return this.#cancel(request.body)
      case methods.status:
        return this.#whenAllowed(
          request.id,
          () => this.#access.authorizeStatus(request.ref),
          () => this.#reply(request.id, undefined, () => JSON.stringify(this.#options.status())),
        )
      case methods.transferLeadership:
        return this.#transferLeadership(request)
      case methods.block: {
        const peers = membersFrom(request.body)
        return this.#operation(request, 'block', peers, async () => {
          this.#options.block(peers)
          return null
        })
      }
      case methods.ping:
        return this.#reply(request.id, undefined, () => null)
      case methods.operate:
        return this.#operate(request)
      case methods.groupCall:
        return this.#groupCall(request)
      case methods.topics:
        return this.#topics(request)
      case methods.shards:
        return this.#shards(request)
      case methods.blocks:
        return this.#blocks(request)
      default:
        throw refusal('incompatible-peer', `this node knows no method ${request.method}`)
    }
  }

  #operate(request: OwnedRequest): void {
    const [name, argument] = Array.isArray(request.body) ? (request.body as unknown[]) : []
    if (typeof name !== 'string') throw malformed('operator call')
    this.#operation(request, name, argument, (caller) => this.#options.operators.call(request.body, caller))
  }

  #operation(
    request: OwnedRequest,
    name: string,
    argument: unknown,
    work: (caller: Caller) => Promise<unknown>,
  ): void {
    const check = (): string => this.#access.authorizeOperator(request.ref, name)
    this.#whenAllowed(request.id, check, () => this.#operateAs(check(), request, name, argument, work))
  }

  #operateAs(
    who: string,
    request: OwnedRequest,
    name: string,
    argument: unknown,
    work: (caller: Caller) => Promise<unknown>,
  ): void {
    const { remoteAddress } = this.#connection
    const caller = { name: who, remoteAddress, isForwarded: (request.flags & forwardedFlag) !== 0 }
    this.#operationsUnderWay++
    auditedOperation(this.#access.control.audit, { name, argument, caller }, () => work(caller))
      .then(
        (answer) => this.#reply(request.id, undefined, () => answer),
        (error: unknown) => this.#fail(request.id, asAlthingError(error)),
      )
      .finally(() => {
        this.#operationsUnderWay--
        this.accessChanged()
      })
  }

  #mutate(request: OwnedRequest): void {
    const { body, ref } = request
    if (!(body instanceof Uint8Array)) throw malformed('command')
    const asked = decodeCommand(body)
    const command = this.#access.clientCommand(asked, ref)
    if (isMutation(command)) validateMutation(command)
    const data = command === asked ? body : encodeCommand(command)
    const run = (): void => {
      const host = this.#host
      const check = (): void => this.#access.authorizeCommand(command, ref, host.model)
      this.#whenAllowed(request.id, check, () =>
        host.mutate(data, command, (error, reply) => {
          this.#reply(request.id, error, () => {
            // It is read after this: see `#range`.
            if (command.type === 'txn' && isReadOnly(command)) check()
            return reply === undefined ? null : encodeStoreReply(reply)
          })
        }),
      )
    }
    // What only reads is a read of any node.
    if (command.type === 'txn' && isReadOnly(command)) run()
    else this.#atLeader(this.#options.route, { ...request, body: data }, run)
  }

  /** As `mutate` for a transaction that only reads, but from this node's own copy where that is asked for. */
  #readTxn(request: OwnedRequest): void {
    const { ref } = request
    const [bytes, consistency] = Array.isArray(request.body) ? (request.body as unknown[]) : []
    if (!(bytes instanceof Uint8Array)) throw malformed('command')
    const command = this.#access.clientCommand(decodeCommand(bytes), ref)
    if (command.type !== 'txn') throw malformed('transaction')
    validateMutation(command)
    const host = this.#host
    host.readTxn(command, consistencyFrom(consistency), (error, reply) =>
      this.#reply(request.id, error, () => {
        this.#access.authorizeCommand(command, ref, host.model)
        return reply === undefined ? null : encodeStoreReply({ ok: true, type: 'txn', reply })
      }),
    )
  }

  #range(request: OwnedRequest): void {
    const { ref } = request
    const [wire, consistency] = Array.isArray(request.body) ? (request.body as unknown[]) : []
    const asked = decodeRangeRequest(wire)
    validateRange(asked)
    const range = this.#access.clientRange(asked, ref)
    const check = (): void => this.#access.authorizeRead(range, ref, 'range')
    this.#whenAllowed(request.id, check, () =>
      this.#host.range(range, consistencyFrom(consistency), (error, reply) =>
        this.#reply(request.id, error, () => {
          // Once more by the state that was read: a right that was taken away before the read began is gone by then.
          check()
          return reply === undefined ? null : encodeRangeReply(reply)
        }),
      ),
    )
  }

  #leases(request: OwnedRequest): void {
    const { id, ref, body } = request
    const [wire, after, limit] = Array.isArray(body) ? (body as unknown[]) : []
    if (typeof after !== 'number' || typeof limit !== 'number') throw malformed('page of leases')
    const consistency = consistencyFrom(wire)
    this.#whenAllowed(
      id,
      () => this.#access.authorizeLease(ref),
      () =>
        this.#host.leases({ after, limit }, consistency, (error, page) =>
          this.#reply(id, error, () =>
            page === undefined
              ? null
              : [encodeLeaseStatuses(this.#access.readableLeases(page.leases, ref)), page.more],
          ),
        ),
    )
  }

  /** One lease, or a list of them with a result each. */
  #keepLeaseAlive(request: OwnedRequest): void {
    const { body } = request
    if (!Array.isArray(body) && typeof body !== 'number') throw malformed('lease')
    const leases = Array.isArray(body) ? (body as number[]) : [body]
    validateRenewals(leases)
    const check = (): void => this.#access.authorizeLease(request.ref)
    const renew = (): void =>
      this.#host.keepLeasesAlive(leases, (error, results = []) => {
        const single = results[0]
        if (Array.isArray(body)) this.#reply(request.id, error, () => results.map(encodeRenewal))
        else if (single instanceof AlthingError) this.#fail(request.id, single)
        else this.#reply(request.id, error, () => (single === undefined ? null : encodeRenewal(single)))
      })
    this.#atLeader(this.#options.route, request, () => this.#whenAllowed(request.id, check, renew))
  }

  /**
   * Does the work in the turn in which the check has passed. Where it does not, this node may only not have heard yet of a right that was granted: the check counts
   * once its users and rights are as new as the request.
   */
  #whenAllowed(id: number, check: () => void, work: () => void): void {
    const refusal = this.#access.rehearse(check)
    if (refusal === undefined) {
      work()
      return
    }
    this.#access.control
      .caughtUp()
      .catch(() => {
        throw refusal
      })
      .then(() => {
        check()
        work()
      })
      .catch((error: unknown) => this.#fail(id, asAlthingError(error)))
  }

  /**
   * Has the request done by the leader: here, once this node has applied all that was acknowledged before it led. Until then its users and roles may be older
   * than those by which the leader before it answered.
   */
  #atLeader(route: GroupRoute, request: OwnedRequest, work: () => void): void {
    if (this.#forwards(route, request)) return
    const { group } = this.#copyOf(route)
    if (group.isLeaderReady) {
      work()
      return
    }
    group.readBarrier((error) => {
      try {
        if (error !== undefined) throw withOutcome(error, 'none')
        if (!this.#forwards(route, request)) work()
      } catch (cause) {
        this.#fail(request.id, asAlthingError(cause))
      }
    })
  }

  /** Hands the request to the leader when that is another node, or refuses it when none is known. */
  #forwards(route: GroupRoute, request: OwnedRequest): boolean {
    const { role, leader, failure } = this.#copyOf(route).group
    if (role === 'leader') return false
    const isForwarded = (request.flags & forwardedFlag) !== 0
    if (leader === 0 || isForwarded) {
      const problem = isForwarded
        ? 'this node leads no more'
        : 'no leader is known: a quorum of the members is needed'
      throw failure ?? refusal('unavailable', problem, { leader })
    }
    const handler = {
      done: (error: AlthingError | undefined, body: unknown) => this.#reply(request.id, error, () => body),
    }
    const { method, timeoutMs, body, ref } = request
    route.link.forward(leader, method as Method, timeoutMs, body, handler, ref)
    return true
  }

  #watch({ id, body, ref }: OwnedRequest): void {
    const range = this.#access.clientRange(decodeWatchRequest(body), ref)
    const check = (): void => this.#access.authorizeRead(range, ref, 'watch')
    this.#follow(id, check, (isCancelled, started) => {
      const sink = { push: (batch: WatchBatch) => this.#push(id, encodedPartsOf(batch)) }
      this.#host.watch(range, sink, isCancelled, started)
    })
  }

  /** `start` sets the watch or feed. Nothing is pushed once it is cancelled. */
  #follow(
    id: number,
    check: () => void,
    start: (isCancelled: () => boolean, started: Callback<Feed>) => void,
  ): void {
    if (this.#followed.size >= watchersMax)
      throw new AlthingError('overloaded', `${watchersMax} watches on one connection`)
    if (this.#followed.has(id)) throw invalidArgument('id', id, 'the id of no other watch of the connection')
    this.#whenAllowed(id, check, () => {
      if (this.#isClosed || this.#followed.has(id)) return
      const following: Following = { check, feed: undefined }
      this.#followed.set(id, following)
      const isCancelled = (): boolean => this.#isClosed || this.#followed.get(id) !== following
      const started = (error: AlthingError | undefined, feed: Feed | undefined): void => {
        if (error !== undefined || feed === undefined) {
          this.#followed.delete(id)
          this.#fail(id, error ?? malformed('watch'))
        } else if (isCancelled()) feed.close()
        else following.feed = feed
      }
      try {
        start(isCancelled, started)
      } catch (error) {
        started(asAlthingError(error), undefined)
      }
    })
  }

  #cancel(body: unknown): void {
    if (typeof body !== 'number') return
    this.#followed.get(body)?.feed?.close()
    this.#followed.delete(body)
    this.#pausedWatches.delete(body)
  }

  /** What a group is asked whose model has no methods of its own here. */
  #groupCall(request: OwnedRequest): void {
    const { id, body, ref } = request
    const [name, verb, bytes] = Array.isArray(body) ? (body as unknown[]) : []
    if (typeof name !== 'string' || !(bytes instanceof Uint8Array)) throw malformed('call of a group')
    const route = this.#options.routes.find(name)
    if (route === undefined) throw refusal('not-found', `there is no group ${name}`)
    const copy = this.#copyOf(route)
    const check = (): void =>
      this.#access.authorizeGroup(ref, name, verb === groupVerbs.command ? 'write' : 'read')
    if (verb === groupVerbs.command && copy.command !== undefined) {
      const run = (): void => copy.command?.(bytes, (error, reply) => this.#reply(id, error, () => reply))
      this.#atLeader(route, request, () => this.#whenAllowed(id, check, run))
    } else if (verb === groupVerbs.read && copy.read !== undefined) {
      const run = (error?: AlthingError): void => this.#reply(id, error, () => copy.read?.(bytes))
      this.#whenAllowed(id, check, () => copy.group.readBarrier(run))
    } else if (verb === groupVerbs.follow && copy.follow !== undefined) {
      const sink = { push: (part: Uint8Array) => this.#push(id, [encodeBody(part)]) }
      this.#follow(id, check, (isCancelled, started) =>
        copy.group.readBarrier((error) => {
          if (isCancelled()) return
          try {
            started(error, error === undefined ? copy.follow?.(bytes, sink) : undefined)
          } catch (refusal) {
            started(asAlthingError(refusal), undefined)
          }
        }),
      )
    } else throw refusal('invalid-argument', `what group ${name} holds cannot do this`)
  }

  #topics({ id, body, ref }: OwnedRequest): void {
    const { topics, operators, isTooLate } = this.#options
    if (isTooLate) throw draining()
    const access = this.#access
    topics.serve(body, {
      whenAllowed: (topic, right, work) =>
        this.#whenAllowed(id, () => access.authorizeTopic(ref, topic, right), work),
      may: (topic, right) => access.rehearse(() => access.authorizeTopic(ref, topic, right)) === undefined,
      operate: (name, argument) => {
        const caller = { name: access.nameOf(ref), remoteAddress: access.remoteAddress }
        return auditedOperation(access.control.audit, { name, argument, caller }, () =>
          operators.call([name, argument], caller),
        )
      },
      done: (error, answer) => this.#reply(id, error, () => answer),
    })
  }

  #shards({ id, body, ref }: OwnedRequest): void {
    const { shards, region, isTooLate } = this.#options
    if (isTooLate) throw draining()
    const access = this.#access
    access.authorizeStatus(ref)
    shards.serve(body, {
      region,
      authorize: (store, txn) => access.authorizeShards(ref, store, txn),
      authorizeOperator: (what) => void access.authorizeOperator(ref, what),
      rehearse: (work) => access.rehearse(work),
      done: (error, answer) => this.#reply(id, error, () => answer),
    })
  }

  /** A node that is being drained still has its blocks, and gives them. */
  #blocks({ id, body, ref }: OwnedRequest): void {
    const { blocks, region } = this.#options
    const serve = (): void =>
      void blocks.serve(body, { remoteAddress: this.#connection.remoteAddress, region }).then(
        (answer) => this.#reply(id, undefined, () => answer),
        (error: unknown) => this.#fail(id, asAlthingError(error)),
      )
    this.#whenAllowed(id, () => this.#access.authorizeBlocks(ref, rightFor(body)), serve)
  }

  #push(id: number, parts: Iterable<Uint8Array>): boolean {
    if (this.#isClosed || this.#cutOffWhenDeaf()) return false
    // Whole, whatever its size: a batch that is begun must be ended, and the next one waits until it has been read.
    for (const part of parts) this.#connection.send(encodeReplyAround(id, replyStatus.more, part))
    this.#deafBytes = Math.max(this.#deafBytes, this.#connection.queuedBytes + queuedBytesMax)
    if (!this.#isFull) return true
    this.#pausedWatches.add(id)
    return false
  }

  get #isFull(): boolean {
    return this.#connection.queuedBytes >= watchBytesMax
  }

  /** Only as many as the connection takes: the others have their turn when it has drained again. */
  #resumeWatches(): void {
    this.#deafBytes = queuedBytesMax
    for (const id of [...this.#pausedWatches]) {
      if (this.#isFull || this.#isClosed) return
      this.#pausedWatches.delete(id)
      this.#followed.get(id)?.feed?.resume()
    }
  }

  #reply(id: number, error: AlthingError | undefined, body: () => unknown): void {
    if (error !== undefined) {
      this.#fail(id, error)
      return
    }
    let frame: Uint8Array
    try {
      frame = encodeReply(id, replyStatus.ok, body())
    } catch (refusal) {
      this.#fail(id, asAlthingError(refusal))
      return
    }
    if (frame.byteLength <= maxFrameBytes) this.#send(frame)
    else this.#fail(id, replyTooLarge(frame.byteLength))
  }

  #fail(id: number, error: AlthingError): void {
    this.#send(encodeReply(id, replyStatus.error, encodeError(error)))
  }

  #send(frame: Uint8Array): void {
    if (!this.#isClosed && !this.#cutOffWhenDeaf()) this.#connection.send(frame)
  }

  #cutOffWhenDeaf(): boolean {
    if (this.#connection.queuedBytes <= this.#deafBytes) return false
    this.#options.logger.log('warn', 'closing a client connection: it does not read its replies', {
      remote: this.#connection.remoteAddress,
    })
    this.close()
    return true
  }
}

/** The call has been carried out; only its answer cannot be given. */
function replyTooLarge(bytes: number): AlthingError {
  return new AlthingError('too-large', `the reply has ${bytes} bytes, but a frame at most ${maxFrameBytes}`, {
    outcome: 'unknown',
  })
}

function isMutation(command: StoreCommand): command is Extract<StoreCommand, StoreMutation> {
  return 'sequence' in command
}

function consistencyFrom(value: unknown): Consistency {
  if (value !== 'linearizable' && value !== 'serializable') throw malformed('consistency')
  return value
}

function memberFrom(value: unknown): number {
  if (typeof value !== 'number') throw malformed('member id')
  return value
}

function membersFrom(value: unknown): readonly number[] {
  if (!Array.isArray(value)) throw malformed('list of member ids')
  return value.map(memberFrom)
}

/** A client that comes now would have to go again at once; status and operators' calls are answered all the same. */
function draining(): AlthingError {
  return refusal('unavailable', 'this node is being drained: use another')
}
