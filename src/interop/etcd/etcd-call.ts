// What every handler of the etcd API is given: its call, and through it the endpoint's shared state.
import type { CallerOrigin } from '../../cluster/access/access-control.ts'
import type { PrincipalRef } from '../../cluster/access/principal.ts'
import type { ClusterNode } from '../../cluster/node/cluster-node.ts'
import type { RequestGate } from '../../core/admission/request-gate.ts'
import type { Sent } from '../../core/contracts/protobuf.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { ownKeyPrefix, refuseOwn } from '../../core/contracts/own-names.ts'
import type { CallOptions, ReadOptions, TxnReply, TxnRequest } from '../../core/contracts/store.ts'
import type { responseHeader } from '../../engines/etcd/messages.ts'
import type { CallerStore, EndpointHost, EndpointStore } from '../endpoints/endpoint-host.ts'
import { etcdError } from './etcd-status.ts'
import type { GrpcCall } from './grpc/grpc-call.ts'
import type { LeaseIds } from './lease-ids.ts'

export type ResponseHeader = Sent<typeof responseHeader>

/** The state that the services of one etcd endpoint share. */
export interface EtcdEndpoint {
  readonly endpointHost: EndpointHost
  /** Admission control: makes requests wait, or refuses them, while the node is overloaded. */
  readonly gate: RequestGate
  readonly leaseIds: LeaseIds
  /** The newest revision that a reply of this endpoint has named. */
  reportedRevision: number
  /** Builds a response header. The default revision is that of this node's replica. */
  header(revision?: number): ResponseHeader
  /** Identifies the caller by its `token` metadata and its connection. Throws or rejects to refuse the call. */
  identify(token: string | undefined, origin: CallerOrigin): PrincipalRef | Promise<PrincipalRef>
}

/** As long as etcd lets a request wait for its cluster. */
const storeTimeoutMs = 7_000
/** etcd's default size limit for a request that writes. */
const maxWriteBytes = 1.5 * 1024 * 1024
const usualOptions: CallOptions = { timeoutMs: storeTimeoutMs }

/** One gRPC call of an identified etcd client. Handlers reach the store through it. */
export class EtcdCall {
  readonly endpoint: EtcdEndpoint
  readonly principal: PrincipalRef
  readonly grpc: GrpcCall
  /** The size of the last request. */
  requestBytes = 0
  #callerStore: CallerStore | undefined

  constructor(endpoint: EtcdEndpoint, grpc: GrpcCall, principal: PrincipalRef) {
    this.endpoint = endpoint
    this.grpc = grpc
    this.principal = principal
  }

  /** The store with the caller's permissions. The first use reserves it for this call, or throws `overloaded`. */
  get store(): EndpointStore {
    this.#callerStore ??= this.endpoint.endpointHost.take(this.principal)
    return this.#callerStore.store
  }

  get node(): ClusterNode {
    return this.endpoint.endpointHost.node
  }

  /** Fires when the call is over. */
  get signal(): AbortSignal {
    return this.grpc.signal
  }

  /** The options for one store call. They have no signal, which would cost more than most calls do. */
  get options(): CallOptions {
    const { remainingMs } = this.grpc
    if (remainingMs === undefined || remainingMs >= storeTimeoutMs) return usualOptions
    return { timeoutMs: Math.max(1, Math.ceil(remainingMs)) }
  }

  /** Builds a response header. The default revision is that of this node's replica. */
  header(revision?: number): ResponseHeader {
    if (revision !== undefined && revision > this.endpoint.reportedRevision)
      this.endpoint.reportedRevision = revision
    return this.endpoint.header(revision)
  }

  // Whether the client may be Althing's etcd engine, which is allowed to write the blocks' keys. The only sign is its
  // gRPC library, which `etcdctl` does not use.
  get mayBeAlthing(): boolean {
    return this.grpc.metadata('user-agent')?.includes('grpc-node-js/') === true
  }

  /** Throws `invalid-argument` if another client writes a key of Althing's blocks. */
  assertMayPut(key: string): void {
    if (key.startsWith(ownKeyPrefix) && !this.mayBeAlthing) refuseOwn('key', key, 'write')
  }

  /** Throws for a request that etcd would not write to its log. */
  assertWritable(): void {
    if (this.requestBytes > maxWriteBytes) throw etcdError('tooLarge')
  }

  /** Runs a transaction within etcd's limits, which are wider than those of a plain transaction. */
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
    this.#callerStore?.release()
  }
}
