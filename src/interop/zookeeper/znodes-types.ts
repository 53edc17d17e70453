import type { PrincipalRef } from '../../cluster/access/principal.ts'
import type { Compare, LeaseId } from '../../core/contracts/store.ts'
import type { AclEntry } from '../../blocks/tree/tree-node.ts'
import type { EndpointStore } from '../endpoints/endpoint-store.ts'
import { errorNumbers, type ReplyOf, type Request, type Step, type StepResult } from './records.ts'

/** Who a connection is for ACLs: `digest` with `user:hash`, `ip` with its address, `x509` with its subject. */
export interface Identity {
  readonly scheme: string
  readonly id: string
}

export interface ZnodeCaller {
  /** Its rights on keys hold whatever an ACL says. */
  readonly principal: PrincipalRef
  /** In the name of `principal`. */
  readonly store: EndpointStore
  readonly identities: readonly Identity[]
  /** The lease of its session. This is the `ephemeralOwner` of its nodes, so it is the session's id too. */
  readonly session: LeaseId
  /**
   * Goes into the compares of each of its writes. It fails once the session has ended or moved to another connection: the write then answers
   * `sessionMoved`, so that a delayed write never overtakes those of the new connection.
   */
  readonly fence?: Compare | undefined
}

export type ReadName =
  | 'exists'
  | 'getData'
  | 'getChildren'
  | 'getChildren2'
  | 'getACL'
  | 'getAllChildrenNumber'
export type WriteName = Exclude<Step['op'], ReadName> | 'setACL' | 'multi'
export type WriteRequest = Extract<Request, { op: WriteName }>

/** ZooKeeper's refusals are answers: `error` is one of `errorNumbers`, and there is a `body` if it is `ok`. */
export interface ZnodeAnswer<Body> {
  readonly error: number
  readonly body?: Body
}

export interface ZnodeWritten extends ZnodeAnswer<ReplyOf<WriteName>> {
  /** Of the change, or of the state that refused it. The node's own copy has reached it. */
  readonly zxid: number
}

/** For `created` and `deleted`, the children of its parent have changed too. */
export interface ZnodeChange {
  readonly type: 'created' | 'deleted' | 'dataChanged'
  readonly path: string
  /** Of the node at that moment, where the change itself tells. */
  readonly acl?: readonly AclEntry[]
}

export interface ZnodeService {
  /** Of the node's own copy, which all reads use. */
  readonly zxid: number
  /** Synchronous. `exists` of a missing node answers `noNode`, as on the wire. Throws if the copy has failed. */
  read<Name extends ReadName>(caller: ZnodeCaller, name: Name, path: string): ZnodeAnswer<ReplyOf<Name>>
  multiRead(caller: ZnodeCaller, steps: readonly Step[]): ZnodeAnswer<readonly StepResult[]>
  /** The paths of the caller's session that begin with `prefix`. */
  ephemerals(caller: ZnodeCaller, prefix: string): readonly string[]
  /** Whether the caller may be told of changes of this node: by its rights on keys, and by `acl` (default: that of the node, if it exists). */
  mayWatch(caller: ZnodeCaller, path: string, acl?: ZnodeChange['acl']): boolean
  /**
   * Calls are independent: to keep a session's order, wait for one before the next. A `multi` that is refused answers `ok`, with an error for each
   * step. Rejects with the store's error when the cluster cannot decide; the outcome may then be unknown, so close the connection.
   */
  write(caller: ZnodeCaller, request: WriteRequest): Promise<ZnodeWritten>
  /** As {@link write}, for as many of the first requests as can share one commit, and at least one. The others have not happened. */
  writeRun(caller: ZnodeCaller, requests: readonly WriteRequest[]): Promise<readonly ZnodeWritten[]>
  /** Resolves when the own copy holds every write that was acknowledged before the call. */
  sync(): Promise<void>
  close(): void
}

/** Thrown inside the data half, and answered as its number. */
export class ZnodeRefusal extends Error {
  readonly error: number

  constructor(name: keyof typeof errorNumbers) {
    super(name)
    this.error = errorNumbers[name]
  }
}
