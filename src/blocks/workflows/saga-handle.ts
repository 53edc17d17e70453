import type { Duration } from '../../core/base/duration.ts'
import { readKeys, recordIn } from '../../core/block/key-operations.ts'
import { checkedName, shortText } from '../../core/block/names.ts'
import { checkLoss } from '../../core/contracts/check-loss.ts'
import { AlthingError, invalidArgument, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import {
  assertKnownOptions,
  warnOfIgnoredOption,
  warnOfUnknownOptions,
} from '../../core/contracts/known-options.ts'
import { isSqlTransaction, type SqlTransaction } from '../../core/contracts/sql-transaction.ts'
import type { CallOptions, WriteOptions } from '../../core/contracts/store.ts'
import { abortedError } from '../../core/contracts/waiting.ts'
import { checkedKey } from '../transactions/idempotency-key.ts'
import { inputText } from '../transactions/json-text.ts'
import type { SqlDatabase } from '../transactions/sql/sql-database.ts'
import { endText } from './ending.ts'
import { erase } from './erase.ts'
import { readResult, readSaga } from './history.ts'
import { restart } from './restart.ts'
import type { SagaJobs } from './saga-jobs.ts'
import { keys, pathOf, type SagaRecord, unknownSaga } from './saga-record.ts'
import { valueBytesMax, valueIn } from './values.ts'
import { newRecord, type SagaForm, sagaForms } from './saga-start.ts'
import { type SagaStatus, statusOf } from './saga-status.ts'
import { sendSignal, type Signal, type SignalOutcome } from './signals.ts'
import { SqlSteps } from './sql-steps.ts'
import { stageSignal } from './staged-signal.ts'
import { takeStagedStart } from './staged-start.ts'
import { cancel, retry, skip, terminate } from './operator-actions.ts'
import { revivedError } from './stored-error.ts'
import { historyOf, type SagaHistory } from './timeline.ts'
import { sendUpdate, type UpdateParts } from './updates.ts'

/** Options for starting a saga. */
export interface StartOptions {
  /**
   * The saga's id. Starting again with the same id does nothing while that saga is stored. Default: a
   * generated id.
   */
  readonly id?: string
  /**
   * Rolls the saga back unless it has ended or passed its point of no return within this time. Default: no
   * limit.
   */
  readonly timeout?: Duration
  /** How long the saga's status and result are kept after it ends. Default `'1d'`. */
  readonly keepFor?: Duration
  /** Cancels the wait of `run`. The saga itself continues. */
  readonly signal?: AbortSignal
}

/** Options for sending a signal or an update. */
export interface SignalOptions extends CallOptions {
  /** An idempotency key. Further signals with the same name and key are dropped for the saga's `keepFor`. */
  readonly key?: string
  /**
   * Your open SQL transaction. The signal is sent only if it commits. Requires the PostgreSQL engine, on the same
   * database.
   */
  readonly transaction?: SqlTransaction
}

export interface HandleParts extends UpdateParts {
  assertOpen(): void
  /** False: its id is known. */
  start(path: string, record: SagaRecord): Promise<boolean>
  /** The record once it has ended; `undefined` if there is none. */
  ended(path: string, signal: AbortSignal | undefined): Promise<SagaRecord | undefined>
}

const callOptionNames = ['signal', 'timeoutMs', 'fence']

/**
 * Starts, queries and controls the workflows (sagas) or transactions of one name, from any process. Calls
 * with an unknown id reject with `not-found`.
 */
export class SagaHandle<Input = unknown, Result = unknown> {
  /** The name that the saga or coordinator was defined with. */
  readonly name: string
  readonly #parts: HandleParts
  readonly #form: SagaForm
  readonly #stops: readonly (() => Promise<void>)[]
  #closed: Promise<unknown> | undefined

  constructor(
    parts: HandleParts,
    name: string,
    form: SagaForm,
    stops: readonly (() => Promise<void>)[] = [],
  ) {
    this.name = checkedName('name', name)
    this.#parts = parts
    this.#form = form
    this.#stops = stops
    sagaForms.set(this, form)
  }

  /**
   * Starts a saga if your open SQL transaction commits, and the id does not exist by then. The store must be
   * on the same PostgreSQL database. The result has no `isNew`, since that is decided after the commit.
   * @throws `invalid-argument` for a pool, or another engine or database; `too-large` if the input does not
   * fit in a job.
   */
  start(
    input: Input,
    options: StartOptions & { readonly transaction: SqlTransaction },
  ): Promise<{ readonly id: string }>
  /**
   * Starts a saga without waiting for its result. Once this resolves, the saga is stored and survives a
   * crash. `isNew` is false if the id already exists.
   *
   * @example
   * ```ts
   * const orders = althing.workflows.saga<{ sku: string }>('order')
   * await orders.start({ sku: 'book' }, { id: 'order-42' })
   * ```
   */
  start(input: Input, options?: StartOptions): Promise<{ readonly id: string; readonly isNew: boolean }>
  async start(
    input: Input,
    options: StartOptions & { readonly transaction?: SqlTransaction } = {},
  ): Promise<{ readonly id: string; readonly isNew?: boolean }> {
    assertKnownOptions(options, ['id', 'timeout', 'keepFor', 'signal', 'transaction'])
    const { signal, transaction } = options
    this.#parts.assertOpen()
    if (signal?.aborted === true) throw abortedError(signal)
    const record = newRecord(this.#parts.world, this.#form, input, options)
    const { id = record.nonce } = options
    const path = this.#pathOf(id)
    if (transaction === undefined) return { id, isNew: await this.#parts.start(path, record) }
    const jobs = await this.#sqlJobs('start')
    await jobs.stage(transaction, { path, record }, { signal })
    return { id }
  }

  /**
   * Starts a saga and waits for its result.
   * @throws `failed` if the saga is rolled back or terminated. Its `cause` is a copy of the original error.
   *
   * @example
   * ```ts
   * const orders = althing.workflows.saga<{ sku: string }, string>('order')
   * console.log(await orders.run({ sku: 'book' }))
   * ```
   */
  async run(input: Input, options: StartOptions = {}): Promise<Result> {
    if ((options as { readonly transaction?: unknown } | null)?.transaction !== undefined)
      throw refusal(
        'invalid-argument',
        'run cannot join a transaction; call start in it, and result after the commit',
        { field: 'transaction' },
      )
    return await this.result((await this.start(input, options)).id, options)
  }

  /**
   * Waits for a saga to end, and returns its result. It keeps waiting while the saga is parked for an
   * operator.
   * @throws `failed` if the saga was rolled back or terminated. Its `cause` is a copy of the original error.
   */
  async result(id: string, { signal }: Pick<CallOptions, 'signal'> = {}): Promise<Result> {
    const path = this.#pathOf(id)
    const record = await this.#withSaga(id, { signal }, () => this.#parts.ended(path, signal))
    if (record.state === 'completed')
      return valueIn(await readResult(this.#parts.store, path, record, { signal })) as Result
    throw new AlthingError('failed', `${this.name} ${id} ${endText(record)}`, {
      cause: record.cause && revivedError(record.cause),
      details: { id, reason: record.error },
    })
  }

  /** Returns the current state of a saga and its steps. */
  async status(id: string, options?: CallOptions): Promise<SagaStatus> {
    return statusOf(this.#pathOf(id), await this.#read(id, options))
  }

  /**
   * Returns the status with timestamps, input, results and stack traces, as JSON. You can pass it to
   * `replaySaga`.
   */
  async history(id: string, options?: CallOptions): Promise<SagaHistory> {
    return historyOf(this.#pathOf(id), await this.#read(id, options))
  }

  /**
   * Returns the value that the saga last passed to `setState`. This needs no worker, and also works after the
   * saga ends.
   */
  async state<State = unknown>(id: string, options?: CallOptions): Promise<State | undefined> {
    const kv = await this.#withSaga(id, options, async (path) => {
      const [open, ended] = await readKeys(this.#parts.store, [keys.open + path, keys.ended + path], options)
      return ended ?? open
    })
    return valueIn(recordIn<SagaRecord>(kv).shared) as State | undefined
  }

  /**
   * Sends a signal, which is stored until the saga calls `waitFor(name)`. Returns false if the saga has ended
   * or is rolling back, or if `key` was already used. {@link sendSignal} tells these apart.
   *
   * @example
   * ```ts
   * await althing.workflows.saga('order').signal('order-42', 'approved', { by: 'ada' })
   * ```
   */
  async signal(id: string, name: string, value?: unknown, options: SignalOptions = {}): Promise<boolean> {
    warnOfUnknownOptions(options, ['key', 'transaction', ...callOptionNames])
    const { key, transaction } = options
    // Version 0.3 accepted this option with any transaction, also one whose snapshot is older than the saga.
    const joins =
      isSqlTransaction(transaction) &&
      (await this.#parts.jobs.sqlOf?.(this.#form.queue).sql.canJoin?.(transaction))
    if (!joins)
      warnOfIgnoredOption("a signal whose transaction cannot write to the store's PostgreSQL", options)
    const known = { ...callOf(options), transaction: joins ? transaction : undefined }
    const readLatest = () => this.#read(id, callOf(options))
    return (await this.#send(id, this.#signalOf(name, value, key), known, readLatest)) === 'accepted'
  }

  /**
   * Sends a signal like {@link signal}, but returns `accepted`, `duplicate` or `ended`. Use it in a webhook
   * handler, to tell a redelivery from an event that came too late.
   *
   * @example
   * ```ts
   * const outcome = await althing.workflows.saga('order').sendSignal('order-42', 'paid', 30, { key: 'event-7' })
   * if (outcome === 'ended') console.log('refund the payment')
   * ```
   */
  async sendSignal(
    id: string,
    name: string,
    value?: unknown,
    options: SignalOptions = {},
  ): Promise<SignalOutcome> {
    assertKnownOptions(options, ['key', 'transaction', ...callOptionNames])
    return await this.#send(id, this.#signalOf(name, value, options.key), options)
  }

  async #send(
    id: string,
    signal: Parameters<typeof sendSignal>[2],
    options: SignalOptions,
    readLatest?: () => Promise<SagaRecord>,
  ): Promise<SignalOutcome> {
    const path = this.#pathOf(id)
    if (options.transaction === undefined)
      return (await sendSignal(this.#parts, path, signal, callOf(options))) as SignalOutcome
    const jobs = await this.#sqlJobs('be signalled')
    const staged = { path, signal: { ...signal, key: signal.key ?? jobs.newId() } }
    return await stageSignal(jobs, options.transaction, staged, callOf(options), readLatest)
  }

  /**
   * Sends a signal. If no saga with this id is running, it atomically starts one with `input`, replacing any
   * that has ended. If the running saga ends without reading the signal, the signal starts the next run.
   * @throws `conflict` while the saga is rolling back. You can retry the call.
   */
  async signalWithStart(
    id: string,
    name: string,
    value: unknown,
    options: Omit<SignalOptions, 'transaction'> &
      Pick<StartOptions, 'timeout' | 'keepFor'> & { readonly input?: Input } = {},
  ): Promise<{ readonly id: string; readonly isNew: boolean }> {
    assertKnownOptions(options, ['input', 'key', 'timeout', 'keepFor', ...callOptionNames])
    const start = newRecord(this.#parts.world, this.#form, options.input, options)
    const signal = { ...this.#signalOf(name, value, options.key), start }
    const outcome = await sendSignal(this.#parts, this.#pathOf(id), signal, callOf(options))
    return { id, isNew: outcome === 'started' }
  }

  /**
   * Sends an update, and waits for the saga to reply. The saga receives it with `waitForUpdate(name)`. Calls
   * with the same `key` send one update, and all get its reply. `timeoutMs` defaults to 30 seconds.
   * @throws `failed` if the saga rejects the update, `conflict` if it ends without a reply, or `timeout`.
   * After a timeout the update stays queued.
   *
   * @example
   * ```ts
   * const bookings = althing.workflows.saga('booking')
   * console.log(await bookings.update<number>('booking-42', 'add nights', 2, { key: 'request-17' }))
   * ```
   */
  async update<Reply = unknown>(
    id: string,
    name: string,
    value?: unknown,
    options: Omit<SignalOptions, 'transaction'> = {},
  ): Promise<Reply> {
    assertKnownOptions(options, ['key', ...callOptionNames])
    const update = this.#signalOf(name, value, options.key)
    return (await sendUpdate(this.#parts, this.#pathOf(id), update, callOf(options))) as Reply
  }

  /**
   * Rolls a saga back once its running steps have ended. Returns false if it has ended, is already rolling
   * back, or is past its point of no return. `force` ignores the point of no return.
   *
   * @example
   * ```ts
   * await althing.workflows.saga('order').cancel('order-42')
   * ```
   */
  async cancel(id: string, options: CallOptions & { readonly force?: boolean } = {}): Promise<boolean> {
    warnOfUnknownOptions(options, ['force', ...callOptionNames])
    return await this.#withSaga(id, options, (path) =>
      cancel(this.#parts, path, options.force === true, callOf(options)),
    )
  }

  /**
   * Retries a parked or failing step now, or restarts a wait whose timeout parked the saga. Returns false if
   * there is nothing to retry.
   */
  async retry(id: string, options?: CallOptions): Promise<boolean> {
    return await this.#withSaga(id, options, (path) => retry(this.#parts, path, options))
  }

  /**
   * Marks the parked step or compensation as done by hand. With `step`, it marks that unfinished step, which
   * then returns `result`. If the code no longer matches the history, the saga continues without the missing
   * steps. Returns false if there is nothing to skip.
   */
  async skip(
    id: string,
    options: CallOptions & { readonly step?: string; readonly result?: unknown } = {},
  ): Promise<boolean> {
    warnOfUnknownOptions(options, ['step', 'result', ...callOptionNames])
    const what = {
      name: options.step,
      result: inputText(
        this.#parts.world,
        'result',
        checkLoss(this.#parts.world, 'result', options.result),
        valueBytesMax,
      ),
    }
    return await this.#withSaga(id, options, (path) => skip(this.#parts, path, what, callOf(options)))
  }

  /**
   * Runs a saga again from `step`, or from its start, whatever its state. The repeated steps get new
   * idempotency keys, and their earlier effects are not undone.
   */
  async restart(id: string, options: CallOptions & { readonly step?: string } = {}): Promise<void> {
    assertKnownOptions(options, ['step', ...callOptionNames])
    await this.#withSaga(id, options, (path) => restart(this.#parts, path, options.step, callOf(options)))
  }

  /**
   * Stops a saga and its children immediately and releases their locks, without compensation. Returns false
   * if it has already ended.
   */
  async terminate(id: string, options: CallOptions & { readonly reason?: string } = {}): Promise<boolean> {
    assertKnownOptions(options, ['reason', ...callOptionNames])
    const reason = shortText('reason', options.reason, 300) ?? 'an operator ended it'
    return await this.#withSaga(id, options, (path) => terminate(this.#parts, path, reason, callOf(options)))
  }

  /**
   * Deletes an ended saga and its children now, instead of after `keepFor`. Its id can then be started again.
   * Returns false if there is no such saga. SQL steps keep their results in your `databases`, so list those.
   * @throws `conflict` if it, or one of its children, has not ended, and `invalid-argument` if it needs `databases`.
   */
  async erase(
    id: string,
    options: CallOptions & { readonly databases?: readonly SqlDatabase<unknown>[] } = {},
  ): Promise<boolean> {
    assertKnownOptions(options, ['databases', 'signal', 'timeoutMs'])
    const { store, world } = this.#parts
    const { databases, ...call } = options
    if (databases !== undefined && !Array.isArray(databases))
      throw invalidArgument('databases', typeof databases, 'a list, such as [postgres(pool)]')
    const tables = options.databases?.map((database) => SqlSteps.of(world, database))
    const path = this.#pathOf(id)
    await takeStagedStart(this.#parts, this.#form.queue, path, call)
    return await erase({ store, world, tables }, path, call)
  }

  /**
   * Drains the worker that this definition started, and frees its name in this process. Unfinished sagas continue
   * on other workers, and the handle's other calls still work. Does nothing if the definition was replaced.
   */
  async close(): Promise<void> {
    await (this.#closed ??= Promise.all(this.#stops.map((stop) => stop())))
  }

  /** Calls `close()` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #sqlJobs(action: string): Promise<Required<SagaJobs>> {
    const { jobs } = this.#parts
    if (await jobs.canStage?.(this.#form.queue)) return jobs as Required<SagaJobs>
    throw refusal(
      'invalid-argument',
      `a workflow can ${action} in an SQL transaction only if the store is on PostgreSQL; use an outbox`,
      { field: 'transaction' },
    )
  }

  async #read(id: string, options: CallOptions | undefined): Promise<SagaRecord> {
    return (await this.#withSaga(id, options, (path) => readSaga(this.#parts.store, path, options))).history
      .record
  }

  /** Also reaches a saga that a SQL transaction has started, and that no worker has seen yet. `undefined` means not found. */
  async #withSaga<T>(
    id: string,
    options: CallOptions | undefined,
    call: (path: string) => Promise<T | undefined>,
  ): Promise<T> {
    const path = this.#pathOf(id)
    const find = async (): Promise<T> => (await call(path)) ?? (await Promise.reject(unknownSaga(path)))
    try {
      return await find()
    } catch (error) {
      if (!isAlthingError(error, 'not-found')) throw error
      if (!(await takeStagedStart(this.#parts, this.#form.queue, path, options))) throw error
      return await find()
    }
  }

  #pathOf(id: string): string {
    this.#parts.assertOpen()
    return pathOf(this.name, id)
  }

  #signalOf(name: string, value: unknown, key: string | undefined): Signal {
    return {
      queue: this.#form.queue,
      name: checkedName('signal', name),
      value: inputText(
        this.#parts.world,
        'value',
        checkLoss(this.#parts.world, 'value', value),
        valueBytesMax,
      ),
      key: key === undefined ? undefined : checkedKey('key', key),
    }
  }
}

function callOf({ signal, timeoutMs, fence }: WriteOptions): WriteOptions {
  return { signal, timeoutMs, fence }
}
