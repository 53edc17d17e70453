import { detached } from '../../core/base/async-context.ts'
import { backoffMs } from '../../core/base/backoff.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { throwUnapplied, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Log, NativeTransactions, NativeWriter, Partition } from '../../core/contracts/log.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { abortedError, pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import type { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import { randomId } from '../../core/block/names.ts'
import type { Soon } from './message-format.ts'
import { sweepDecisions } from './open-transactions.ts'
import {
  type Changes,
  type DraftParts,
  type TopicTransaction,
  TransactionDraft,
} from './transaction-draft.ts'
import { TransactionWriter } from './transaction-writer.ts'
import { type PooledWriter, WriterPool } from './writer-pool.ts'

export interface TransactionParts extends DraftParts {
  readonly world: World
  readonly program: string
  /** Fires when the service closes. */
  readonly closing: AbortSignal
  keeper(): LeaseKeeper
}

/** The body of a transaction. It can run more than once, so it should act only through `tx`. */
export type TransactionWork<Result> = (tx: TopicTransaction) => Soon<Result>

/** The two ways to commit: with a decision in the store, or with the log's native transactions. */
export interface Committer {
  /** Returns false if a comparison failed, and nothing was changed. */
  inStore(changes: Changes): Promise<boolean>
  natively(native: NativeTransactions, appends: Changes['appends']): Promise<void>
}

interface PooledNativeWriter extends PooledWriter {
  isUsable: boolean
  readonly writer: NativeWriter
}

const maxAttempts = 30
const conflictPauses = { minMs: 2, maxMs: 250 }
const sweepEveryMs = 60_000

/** Runs the topic transactions of one service, retrying those that conflict. */
export class Transactions {
  readonly #parts: TransactionParts
  readonly #writers = new WriterPool<TransactionWriter>()
  readonly #nativeWriters = new WriterPool<PooledNativeWriter>()
  #sweepAtMs = -Infinity

  constructor(parts: TransactionParts) {
    this.#parts = parts
  }

  /** Runs `work` until its changes are committed. */
  async run<Result>(
    work: TransactionWork<Result>,
    call: CallOptions,
    committer: Committer = this.#withoutOffset(call),
  ): Promise<Result> {
    const { world, catalog } = this.#parts
    for (let attempt = 0; attempt < maxAttempts; attempt++) {
      this.#throwIfAborted(call)
      const log = await catalog.log()
      const [result, changes] = await new TransactionDraft(this.#parts, call).run(work)
      this.#throwIfAborted(call)
      const native = nativeTransactionsFor(log, changes)
      try {
        if (native !== undefined) await committer.natively(native, changes.appends)
        if (native !== undefined || (await committer.inStore(changes))) return result
      } catch (error) {
        if (isAlthingError(error, 'not-found')) for (const { topic } of changes.appends) catalog.forget(topic)
        throw error
      }
      await pause(world, backoffMs(world.random, conflictPauses, attempt), call.signal, true)
    }
    const message = `the keys that the transaction read changed during each of ${maxAttempts} attempts`
    throw refusal('conflict', message)
  }

  /** Returns the commit's revision, or `undefined` if a comparison failed. */
  async commit(changes: Changes, call: CallOptions): Promise<number | undefined> {
    const { store, world, closing, catalog } = this.#parts
    const log = await catalog.log()
    this.#throwIfAborted(call)
    this.#sweepIfDue(log)
    const open = (): Promise<TransactionWriter> =>
      TransactionWriter.open(
        { store, world, log, closing, program: this.#parts.program, keeper: this.#parts.keeper() },
        call,
      ).catch(throwUnapplied)
    return await this.#writers.use(open, call, (writer) => {
      this.#throwIfAborted(call)
      return writer.commit(changes, call)
    })
  }

  async close(): Promise<void> {
    await Promise.all([this.#writers.close(), this.#nativeWriters.close()])
  }

  #withoutOffset(call: CallOptions): Committer {
    return {
      inStore: async (changes) => (await this.commit(changes, call)) !== undefined,
      natively: (native, appends) =>
        this.#nativeWriters.use(
          () => this.#openNative(native, appends[0] as Partition, call).catch(throwUnapplied),
          call,
          async (pooled) => {
            pooled.isUsable = false
            await pooled.writer.commit(appends, 0, call)
            pooled.isUsable = true
          },
        ),
    }
  }

  /** A native transaction always commits an offset, so this writer gets a consumer group that nobody reads. */
  async #openNative(
    native: NativeTransactions,
    of: Partition,
    call: CallOptions,
  ): Promise<PooledNativeWriter> {
    const group = `althing-writer-${randomId(this.#parts.world)}`
    const writer = await native.writer(group, { topic: of.topic, partition: of.partition }, call)
    return { isUsable: true, writer, close: () => writer.close().catch(() => {}) }
  }

  #sweepIfDue(log: Log): void {
    const { store, world, closing } = this.#parts
    const nowMs = world.clock.monotonicMs()
    if (nowMs < this.#sweepAtMs) return
    this.#sweepAtMs = nowMs + sweepEveryMs
    const message = 'could not delete the records of finished topic transactions; trying again later'
    detached(() => sweepDecisions(store, log, { signal: closing })).catch((error: unknown) =>
      reportFailure(world, message, error),
    )
  }

  #throwIfAborted({ signal }: CallOptions): void {
    if (signal?.aborted === true) throw abortedError(signal)
    if (this.#parts.closing.aborted) throw this.#parts.closing.reason
  }
}

/** The log's native transactions, if the changes need them. Throws `missing-guarantee` if they cannot be committed. */
function nativeTransactionsFor(
  log: Log,
  { appends, compare, then }: Changes,
): NativeTransactions | undefined {
  if (appends.length === 0 || log.capabilities.transactions === 'markers') return undefined
  if (log.native !== undefined && compare.length + then.length === 0) return log.native
  const message =
    log.native === undefined
      ? 'this engine has no transactions, so a transaction cannot publish; it can change keys of the store'
      : "this engine's transactions do not cover the store: a transaction can publish or use keys, not both"
  throw refusal('missing-guarantee', message, { recipe: 'topic', missing: ['transactions'] })
}
