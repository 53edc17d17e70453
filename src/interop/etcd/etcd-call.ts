import type { CallerOrigin } from '../../cluster/access/access-control.ts'
import type { PrincipalRef } from '../../cluster/access/principal.ts'
import type { RequestGate } from '../../core/admission/request-gate.ts'
import type { Sent } from '../../core/contracts/protobuf.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { ownKeyPrefix, refuseOwn } from '../../core/contracts/own-names.ts'
import type { CallOptions, ReadOptions, TxnReply, TxnRequest } from '../../core/contracts/store.ts'
import type { responseHeader } from '../../engines/etcd/messages.ts'
import type { EndpointStore } from '../endpoints/endpoint-store.ts'
import type { CallerStore, EndpointHost } from '../endpoints/endpoint-host.ts'
import { etcdError } from './etcd-status.ts'
import type { GrpcCall } from './grpc/grpc-call.ts'
import type { LeaseIds } from './lease-ids.ts'

export type ResponseHeader = Sent<typeof responseHeader>

/** What the services of one etcd door share. */
export interface EtcdEndpoint {
  readonly endpointHost: EndpointHost
  readonly gate: RequestGate
  readonly leaseIds: LeaseIds
  /** The newest revision that a reply of this door has named. */
  toldRevision: number
  /** Default: the revision of this node's copy. */
  header(revision?: number): ResponseHeader
  /** Who calls, by the metadata `token` and the connection. Throws or rejects to refuse the call. */
  identify(token: string | undefined, origin: CallerOrigin): PrincipalRef | Promise<PrincipalRef>
}

/** As long as etcd lets a request wait for its cluster. */
const storeTimeoutMs = 7_000
/** etcd's default for a request that writes. */
const maxWriteBytes = 1.5 * 1024 * 1024
const usualOptions: CallOptions = { timeoutMs: storeTimeoutMs }

/** One call of a client that is known. */
export class EtcdCall {
  readonly endpoint: EtcdEndpoint
  readonly principal: PrincipalRef
  readonly grpc: GrpcCall
  /** Of the last request. */
  requestBytes = 0
  #taken: CallerStore | undefined

  constructor(endpoint: EtcdEndpoint, grpc: GrpcCall, principal: PrincipalRef) {
    this.endpoint = endpoint
    this.grpc = grpc
    this.principal = principal
  }

  /** With the caller's rights, until the handler ends. Throws `overloaded`. */
  get store(): EndpointStore {
    this.#taken ??= this.endpoint.endpointHost.take(this.principal)
    return this.#taken.store
  }

  /** Fires when the call is over. */
  get signal(): AbortSignal {
    return this.grpc.signal
  }

  /** For one call of the store. It has no signal, which would cost more than most calls do. */
  get options(): CallOptions {
    const { remainingMs } = this.grpc
    if (remainingMs === undefined || remainingMs >= storeTimeoutMs) return usualOptions
    return { timeoutMs: Math.max(1, Math.ceil(remainingMs)) }
  }

  /** Default: the revision of this node's copy. */
  header(revision?: number): ResponseHeader {
    if (revision !== undefined && revision > this.endpoint.toldRevision) this.endpoint.toldRevision = revision
    return this.endpoint.header(revision)
  }

  /** Althing's etcd engine writes the blocks' keys. It is known only by its gRPC library, which `etcdctl` does not use. */
  get mayBeAlthing(): boolean {
    return this.grpc.metadata('user-agent')?.includes('grpc-node-js/') === true
  }

  /** Throws `invalid-argument` if another program writes a key of the blocks. */
  assertMayPut(key: string): void {
    if (key.startsWith(ownKeyPrefix) && !this.mayBeAlthing) refuseOwn('key', key, 'write')
  }

  /** Throws for a request that etcd would not write to its log. */
  assertWritable(): void {
    if (this.requestBytes > maxWriteBytes) throw etcdError('tooLarge')
  }

  /** Within etcd's limits, which are wider than those of a plain transaction. */
  async txn(request: TxnRequest, options: ReadOptions = this.options): Promise<TxnReply> {
    try {
      return await this.store.txn(request, options)
    } catch (error) {
      if (!isAlthingError(error, 'too-large') || error.outcome !== 'none') throw error
      return await this.store.wideTxn(request, [], this.options).catch((cause: unknown) => {
        throw isAlthingError(cause, 'incompatible-peer') ? error : cause
      })
    }
  }

  release(): void {
    this.#taken?.release()
  }
}
