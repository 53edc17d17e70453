// The types that the ZooKeeper endpoint's connections share with its data, the znodes in `znodes.ts`.
import type { PrincipalRef } from '../../cluster/access/principal.ts'
import type { Compare, LeaseId } from '../../core/contracts/store.ts'
import type { AclEntry } from '../../blocks/tree/tree-node.ts'
import type { EndpointStore } from '../endpoints/endpoint-host.ts'
import { errorNumbers, type ReplyOf, type Request, type Step } from './records.ts'

/** An identity for ACLs: `digest` with `user:hash`, `ip` with an address, or `x509` with a subject. */
export interface Identity {
  readonly scheme: string
  readonly id: string
}

export interface ZnodeCaller {
  /** Its permissions on keys apply whatever an ACL says. */
  readonly principal: PrincipalRef
  /** The store, with the permissions of `principal`. */
  readonly store: EndpointStore
  readonly identities: readonly Identity[]
  /** The lease of its session. This is the `ephemeralOwner` of its znodes, so it is the session's id too. */
  readonly session: LeaseId
  // A condition for each of its writes, which fails once the session has ended or moved to another connection. The
  // write then answers `sessionMoved`, so a delayed write never overtakes those of the new connection.
  readonly fence?: Compare | undefined
}

export type ReadName =
  'exists' | 'getData' | 'getChildren' | 'getChildren2' | 'getACL' | 'getAllChildrenNumber'
export type WriteName = Exclude<Step['op'], ReadName> | 'setACL' | 'multi'
export type WriteRequest = Extract<Request, { op: WriteName }>

/** ZooKeeper's refusals are answers: `error` is one of `errorNumbers`, and there is a `body` if it is `ok`. */
export interface ZnodeAnswer<Body> {
  readonly error: number
  readonly body?: Body
}

export interface ZnodeWritten extends ZnodeAnswer<ReplyOf<WriteName>> {
  /** The revision of the change, or of the state that refused it. The node's own replica has reached it. */
  readonly zxid: number
}

/** A change of a znode. For `created` and `deleted`, the children of its parent have changed too. */
export interface ZnodeChange {
  readonly type: 'created' | 'deleted' | 'dataChanged'
  readonly path: string
  /** The znode's ACL at that moment, if the change itself shows it. */
  readonly acl?: readonly AclEntry[]
}

/** A refusal with one of ZooKeeper's error numbers, which becomes the request's answer. */
export class ZnodeRefusal extends Error {
  readonly error: number

  constructor(name: keyof typeof errorNumbers) {
    super(name)
    this.error = errorNumbers[name]
  }
}
