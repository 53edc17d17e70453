import type { CallerOrigin } from '../../cluster/access/access-control.ts'
import type { PrincipalRef } from '../../cluster/access/principal.ts'
import type { RequestGate } from '../../core/admission/request-gate.ts'
import type { Sent } from '../../core/contracts/protobuf.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import type { responseHeader } from '../../engines/etcd/messages.ts'
import type { CallerStore, Doorway } from '../endpoints/doorway.ts'
import type { GrpcCall } from './grpc/grpc-call.ts'
import type { LeaseIds } from './lease-ids.ts'

export type ResponseHeader = Sent<typeof responseHeader>

/** What the services of one etcd door share. */
export interface EtcdDoor {
  readonly doorway: Doorway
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
const usualOptions: CallOptions = { timeoutMs: storeTimeoutMs }

/** One call of a client that is known. */
export class EtcdCall {
  readonly door: EtcdDoor
  readonly principal: PrincipalRef
  readonly grpc: GrpcCall
  #taken: CallerStore | undefined

  constructor(door: EtcdDoor, grpc: GrpcCall, principal: PrincipalRef) {
    this.door = door
    this.grpc = grpc
    this.principal = principal
  }

  /** With the caller's rights, until the handler ends. Throws `overloaded`. */
  get store(): Store {
    this.#taken ??= this.door.doorway.take(this.principal)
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
    if (revision !== undefined && revision > this.door.toldRevision) this.door.toldRevision = revision
    return this.door.header(revision)
  }

  release(): void {
    this.#taken?.release()
  }
}
