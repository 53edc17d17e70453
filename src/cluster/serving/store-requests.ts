import type { ValuesAre } from '../../core/contracts/binary.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { WatchBatch } from '../../core/contracts/store.ts'
import { decodeClientCommand, decodeCommand, encodeCommand } from '../../core/model/codec.ts'
import { isReadOnly } from '../../core/model/txn.ts'
import type { StoreCommand, StoreMutation } from '../../core/model/types.ts'
import { validateMutation, validateRange, validateRenewals } from '../../core/model/validate.ts'
import {
  decodeRangeRequest,
  encodeLeaseStatuses,
  encodeRangeReply,
  encodeStoreReply,
} from '../../core/model/wire.ts'
import { shownBatch, shownKeys, shownTxn } from '../access/host-secrets.ts'
import { encodeRenewal, malformed } from '../client/protocol.ts'
import { decodeWatchRequest } from '../client/watch-request.ts'
import type { GroupRoute } from '../groups/group-routes.ts'
import type { ServedSession } from './client-session.ts'
import type { ReplyChannel } from './reply-channel.ts'
import type { RequestDispatcher } from './request-dispatcher.ts'
import type { OwnedRequest, SessionAccess } from './session-access.ts'
import { encodedFirstParts, encodedPartsOf } from './watch-parts.ts'
import type { Consistency } from '../store/store-host.ts'

/**
 * Serves one client's reads, writes, leases and watches. Each method decodes the request, checks the permissions of
 * its caller `ref`, and replies. The `shown…` functions hide secrets in values that the caller may not write.
 */
export class StoreRequests {
  readonly #access: SessionAccess
  readonly #dispatcher: RequestDispatcher
  readonly #replies: ReplyChannel
  readonly #route: GroupRoute
  /** Whether to copy a command's values when decoding. Learned from the last command, as this node may forward. */
  #valuesAre: ValuesAre = 'copies'

  constructor({ access, gate, replies }: ServedSession, route: GroupRoute) {
    this.#access = access
    this.#dispatcher = gate
    this.#replies = replies
    this.#route = route
  }

  mutate(request: OwnedRequest): void {
    const { body, ref } = request
    if (!(body instanceof Uint8Array)) throw malformed('command')
    const requested = decodeClientCommand(body, this.#valuesAre)
    const command = this.#access.clientCommand(requested, ref)
    if (isMutation(command)) validateMutation(command)
    const data = command === requested ? body : encodeCommand(command)
    const run = (): void => {
      const host = this.#dispatcher.host
      this.#valuesAre = host.valuesAre
      const check = (): void => this.#access.authorizeCommand(command, ref, host.model)
      this.#dispatcher.whenAllowed(request.id, check, () =>
        host.mutate(data, command, (error, reply) => {
          this.#replies.reply(request.id, error, () => {
            // A read-only transaction is checked again after its read, as in `range`.
            if (command.type === 'txn' && isReadOnly(command)) check()
            if (reply?.ok !== true || reply.type !== 'txn') return reply ? encodeStoreReply(reply) : null
            return encodeStoreReply({ ...reply, reply: shownTxn(reply.reply, this.#access.mayWrite(ref)) })
          })
        }),
      )
    }
    // Any node can serve a read-only transaction.
    if (command.type === 'txn' && isReadOnly(command)) run()
    else this.#dispatcher.atLeader(this.#route, { ...request, body: data }, run)
  }

  /** Serves a read-only transaction, from the local replica without a quorum if the client asks for that. */
  readTxn(request: OwnedRequest): void {
    const { ref } = request
    const [bytes, consistency] = Array.isArray(request.body) ? (request.body as unknown[]) : []
    if (!(bytes instanceof Uint8Array)) throw malformed('command')
    const command = this.#access.clientCommand(decodeCommand(bytes), ref)
    if (command.type !== 'txn') throw malformed('transaction')
    const host = this.#dispatcher.host
    host.readTxn(command, consistencyFrom(consistency), (error, reply) =>
      this.#replies.reply(request.id, error, () => {
        this.#access.authorizeCommand(command, ref, host.model)
        if (reply === undefined) return null
        return encodeStoreReply({ ok: true, type: 'txn', reply: shownTxn(reply, this.#access.mayWrite(ref)) })
      }),
    )
  }

  range(request: OwnedRequest): void {
    const { ref } = request
    const [wire, consistency] = Array.isArray(request.body) ? (request.body as unknown[]) : []
    const requested = decodeRangeRequest(wire)
    validateRange(requested)
    const range = this.#access.clientRange(requested, ref)
    const check = (): void => this.#access.authorizeRead(range, ref, 'range')
    this.#dispatcher.whenAllowed(request.id, check, () =>
      this.#dispatcher.host.range(range, consistencyFrom(consistency), (error, reply) =>
        this.#replies.reply(request.id, error, () => {
          // Check again against the state that was read, which includes any permission revoked before the read.
          check()
          return reply === undefined ? null : encodeRangeReply(shownKeys(reply, this.#access.mayWrite(ref)))
        }),
      ),
    )
  }

  leases(request: OwnedRequest): void {
    const { id, ref, body } = request
    const [wire, after, limit] = Array.isArray(body) ? (body as unknown[]) : []
    if (typeof after !== 'number' || typeof limit !== 'number') throw malformed('request to list leases')
    const consistency = consistencyFrom(wire)
    this.#dispatcher.whenAllowed(
      id,
      () => this.#access.authorizeLease(ref),
      () =>
        this.#dispatcher.host.leases({ after, limit }, consistency, (error, page) =>
          this.#replies.reply(id, error, () =>
            page === undefined
              ? null
              : [encodeLeaseStatuses(this.#access.readableLeases(page.leases, ref)), page.more],
          ),
        ),
    )
  }

  /** Renews one lease, or a list of leases with a result for each. */
  keepLeaseAlive(request: OwnedRequest): void {
    const { body } = request
    if (!Array.isArray(body) && typeof body !== 'number') throw malformed('lease')
    const leases = Array.isArray(body) ? (body as number[]) : [body]
    validateRenewals(leases)
    const check = (): void => this.#access.authorizeLease(request.ref)
    const renew = (): void =>
      this.#dispatcher.host.keepLeasesAlive(leases, (error, results = []) => {
        const single = results[0]
        if (Array.isArray(body)) this.#replies.reply(request.id, error, () => results.map(encodeRenewal))
        else if (single instanceof AlthingError) this.#replies.fail(request.id, single)
        else
          this.#replies.reply(request.id, error, () => (single === undefined ? null : encodeRenewal(single)))
      })
    this.#dispatcher.atLeader(this.#route, request, () =>
      this.#dispatcher.whenAllowed(request.id, check, renew),
    )
  }

  watch({ id, body, ref }: OwnedRequest): void {
    const range = this.#access.clientRange(decodeWatchRequest(body), ref)
    const check = (): void => this.#access.authorizeRead(range, ref, 'watch')
    const mayWrite = this.#access.mayWrite(ref)
    this.#dispatcher.follow(id, check, (isCancelled, started) => {
      const parts = {
        push: (part: WatchBatch) => this.#replies.push(id, encodedFirstParts(shownBatch(part, mayWrite))),
        fail: (error: AlthingError) => {
          this.#replies.cancel(id)
          this.#replies.fail(id, error)
        },
      }
      const sink = {
        push: (batch: WatchBatch) => this.#replies.push(id, encodedPartsOf(shownBatch(batch, mayWrite))),
        parts,
      }
      this.#dispatcher.host.watch(range, sink, isCancelled, started)
    })
  }
}

function isMutation(command: StoreCommand): command is Extract<StoreCommand, StoreMutation> {
  return 'sequence' in command
}

function consistencyFrom(value: unknown): Consistency {
  if (value !== 'linearizable' && value !== 'serializable') throw malformed('consistency')
  return value
}
