// An etcd caller with the permission `admin`. Its changes go into this node's audit log, under its name.
import { needAny } from '../../cluster/access/requirements.ts'
import { hostOf } from '../../core/contracts/address.ts'
import { asAlthingError, type ErrorCode } from '../../core/contracts/errors.ts'
import { auditedOperation } from '../../cluster/operating/audited-operation.ts'
import type { Caller, Plain } from '../../cluster/operating/operator-calls.ts'
import type { EtcdCall } from './etcd-call.ts'
import { etcdError, type Refusal } from './etcd-status.ts'

export class Operator {
  readonly #call: EtcdCall
  readonly #caller: Caller

  // Catches this node's replica up, and checks the permission. `what` names a refused action in the audit log.
  // Rejects with `permission-denied`, `unauthenticated` or `unavailable`.
  static async admit(call: EtcdCall, what: string): Promise<Operator> {
    await call.node.access.caughtUp()
    return new Operator(call, { name: adminName(call, what), remoteAddress: call.grpc.origin.remoteAddress })
  }

  private constructor(call: EtcdCall, caller: Caller) {
    this.#call = call
    this.#caller = caller
  }

  /** Makes one of the cluster's own operator calls. `refusals` maps that call's errors to etcd's. */
  async operate(
    name: string,
    argument: Plain,
    refusals: Partial<Record<ErrorCode, Refusal>> = {},
  ): Promise<Plain> {
    const { operators } = this.#call.node
    try {
      return await this.audited(name, argument, () => operators.call([name, argument], this.#caller))
    } catch (error) {
      const refusal = refusals[asAlthingError(error).code]
      throw refusal === undefined ? error : etcdError(refusal)
    }
  }

  audited<T>(name: string, argument: unknown, work: () => Promise<T>): Promise<T> {
    const { audit } = this.#call.node.access
    return auditedOperation(audit, { name, argument, caller: this.#caller }, work)
  }
}

/** Returns an admin's name for the audit log. For other callers, throws `permission-denied` or `unauthenticated`. */
export function adminName({ node, principal, grpc }: EtcdCall, what: string): string {
  const { access } = node
  const who = access.nameOf(principal)
  try {
    needAny(access.principal(principal).rightsIn(undefined), 'admin')
  } catch (error) {
    access.audit?.denied({ who, from: grpc.origin.remoteAddress, what })
    throw error
  }
  return who || hostOf(grpc.origin.remoteAddress)
}
