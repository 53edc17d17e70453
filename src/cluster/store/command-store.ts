import { AlthingError, invalidArgument, type Outcome } from '../../core/contracts/errors.ts'
import { writeTxn } from '../../core/contracts/fenced-txn.ts'
import {
  type CallOptions,
  type GrantLeaseRequest,
  type LeaseGrant,
  type LeaseId,
  type ReadOptions,
  readsOwnCopy,
  type Store,
  type TxnReply,
  type TxnRequest,
  type WriteOptions,
} from '../../core/contracts/store.ts'
import { isReadOnly, type TxnMutation } from '../../core/model/txn.ts'
import type { StoreMutation, StoreReply } from '../../core/model/types.ts'
import { validateMutation } from '../../core/model/validate.ts'
import { unwrapReply } from './unwrap-reply.ts'

/** The stamp of a command that belongs to no client session, and so is not deduplicated. */
export const noSession = { session: 0, sequence: 0, acknowledged: 0 } as const

/** A base class that turns a store's write methods into commands. Each engine decides how to commit them. */
export abstract class CommandStore {
  /** @internal */
  readonly control: Store['control']

  /** @internal An engine that does not run the store model must replace `skipTo`. */
  constructor(control?: Store['control']) {
    this.control = { skipTo: (revision) => this.skipTo(revision), ...control }
  }

  /** Validates and commits the command, and returns the model's reply. */
  protected abstract mutate(mutation: StoreMutation, options: CallOptions): Promise<StoreReply>

  /** Runs a read-only transaction on the local replica, without a quorum. */
  protected abstract readSerializable(txn: TxnMutation, options: CallOptions): Promise<TxnReply>

  /** Runs an atomic transaction: `then` if all its conditions hold, and `else` otherwise. */
  async txn(request: TxnRequest, options: ReadOptions & WriteOptions = {}): Promise<TxnReply> {
    if (options.fence !== undefined) return await writeTxn(this, request, options)
    const { compare = [], then = [], else: otherwise = [] } = request
    const txn = { type: 'txn', compare, then, else: otherwise } as const
    if (options.consistency !== undefined && options.consistency !== 'linearizable') {
      validateMutation(txn)
      if (!isReadOnly(txn))
        throw invalidArgument(
          'consistency',
          options.consistency,
          `'linearizable' for a transaction that writes`,
        )
      if (readsOwnCopy(options)) return this.readSerializable(txn, options)
    }
    return unwrapReply(await this.mutate(txn, options), 'txn').reply
  }

  /** Creates a lease that expires unless it is renewed within `ttlMs` milliseconds. */
  async grantLease({ ttlMs }: GrantLeaseRequest, options: CallOptions = {}): Promise<LeaseGrant> {
    const reply = unwrapReply(await this.mutate({ type: 'grantLease', ttlMs }, options), 'grantLease')
    return { lease: reply.lease, ttlMs: reply.ttlMs }
  }

  /** Revokes a lease, and deletes the keys attached to it. */
  async revokeLease(lease: LeaseId, options: CallOptions = {}): Promise<{ readonly revision: number }> {
    const reply = unwrapReply(await this.mutate({ type: 'revokeLease', lease }, options), 'revokeLease')
    return { revision: reply.revision }
  }

  /** Discards the history before `revision`. */
  async compact(revision: number, options: CallOptions = {}): Promise<{ readonly compactRevision: number }> {
    const reply = unwrapReply(await this.mutate({ type: 'compact', revision }, options), 'compact')
    return { compactRevision: reply.compactRevision }
  }

  /** @internal */
  protected async skipTo(revision: number): Promise<void> {
    unwrapReply(await this.mutate({ type: 'compact', revision, isSkip: true }, {}), 'compact')
  }
}

export function closedError(outcome?: Outcome): AlthingError {
  return new AlthingError('closed', 'the store has been closed', { outcome })
}
