import type { Duration } from '../../../core/base/duration.ts'
import { readKeys, recordIn } from '../../../core/block/key-operations.ts'
import { checkedName, shortText } from '../../../core/block/names.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import { assertKnownOptions, warnOfUnknownOptions } from '../../../core/contracts/known-options.ts'
import type { CallOptions, WriteOptions } from '../../../core/contracts/store.ts'
import { abortedError } from '../../../core/contracts/waiting.ts'
import { inputText } from '../json-text.ts'
import { endText } from './ending.ts'
import { readSaga } from './history.ts'
import { restart } from './restart.ts'
import type { SagaParts } from './saga-parts.ts'
import { keys, pathOf, type SagaRecord, unknownSaga, valueBytesMax, valueIn } from './saga-record.ts'
import { newRecord, type SagaForm, sagaForms } from './saga-start.ts'
import { type SagaStatus, statusOf } from './saga-status.ts'
import { sendSignal, type Signal } from './signals.ts'
import { cancel, retry, skip, terminate } from './steering.ts'
import { historyOf, type SagaHistory } from './timeline.ts'

export interface StartOptions {
  /** Makes it safe to start again: nothing is added while one of this id is known. */
  readonly id?: string
  /** It is undone unless it has ended, or passed its point of no return, by then. Default: none. */
  readonly timeout?: Duration
  /** How long it is known after its end. Default `'1d'`. */
  readonly keepFor?: Duration
  /** Ends the wait of `run`, not the saga. */
  readonly signal?: AbortSignal
}

export interface SignalOptions extends CallOptions {
  /** Makes it safe to send again: a signal of the same name and key is dropped for the saga's `keepFor`. */
  readonly key?: string
}

export interface HandleParts extends SagaParts {
  assertOpen(): void
  /** False: its id is known. */
  start(path: string, record: SagaRecord): Promise<boolean>
  /** The record once it has ended; `undefined` if there is none. */
  ended(path: string, signal: AbortSignal | undefined): Promise<SagaRecord | undefined>
}

const callOptionNames = ['signal', 'timeoutMs', 'fence']

/** Starts, asks and steers the sagas or transactions of one name, from any process. An unknown id rejects with `not-found`. */
export class SagaHandle<Input = unknown, Result = unknown> {
  readonly name: string
  readonly #parts: HandleParts
  readonly #form: SagaForm

  constructor(parts: HandleParts, name: string, form: SagaForm) {
    this.name = checkedName('name', name)
    this.#parts = parts
    this.#form = form
    sagaForms.set(this, form)
  }

  /** Once this resolves, it runs to its end whatever happens to this process. */
  async start(
    input: Input,
    options: StartOptions = {},
  ): Promise<{ readonly id: string; readonly isNew: boolean }> {
    assertKnownOptions(options, ['id', 'timeout', 'keepFor', 'signal'])
    const { signal } = options
    this.#parts.assertOpen()
    if (signal?.aborted === true) throw abortedError(signal)
    const record = newRecord(this.#parts.world, this.#form, input, options)
    const { id = record.nonce } = options
    return { id, isNew: await this.#parts.start(this.#pathOf(id), record) }
  }

  /** `start`, then `result`. */
  async run(input: Input, options: StartOptions = {}): Promise<Result> {
    return await this.result((await this.start(input, options)).id, options)
  }

  /** Rejects with `failed` once it has been undone or terminated. Goes on waiting while it is parked. */
  async result(id: string, { signal }: Pick<CallOptions, 'signal'> = {}): Promise<Result> {
    const path = this.#pathOf(id)
    const record = await this.#parts.ended(path, signal)
    if (record === undefined) throw unknownSaga(path)
    if (record.state === 'completed') return valueIn(record.result) as Result
    throw new AlthingError('failed', `${this.name} ${id} ${endText(record)}`, {
      details: { id, reason: record.error },
    })
  }

  async status(id: string, options?: CallOptions): Promise<SagaStatus> {
    return statusOf(this.#pathOf(id), await this.#read(id, options))
  }

  /** The status with times, input, results and stacks. It is JSON, and `replaySaga` takes it. */
  async history(id: string, options?: CallOptions): Promise<SagaHistory> {
    return historyOf(this.#pathOf(id), await this.#read(id, options))
  }

  /** What it last gave to `setState`. This needs no worker, and works after its end too. */
  async state<State = unknown>(id: string, options?: CallOptions): Promise<State | undefined> {
    const path = this.#pathOf(id)
    const [open, kv = open] = await readKeys(
      this.#parts.store,
      [keys.open + path, keys.ended + path],
      options,
    )
    if (kv === undefined) throw unknownSaga(path)
    return valueIn(recordIn<SagaRecord>(kv).shared) as State | undefined
  }

  /** Queues a signal for its `waitFor(name)`. False: it has ended or is being undone, or `key` is a repeat. */
  async signal(id: string, name: string, value?: unknown, options: SignalOptions = {}): Promise<boolean> {
    warnOfUnknownOptions(options, ['key', ...callOptionNames])
    const signal = signalOf(name, value, options.key)
    return (await sendSignal(this.#parts, this.#pathOf(id), signal, callOf(options))) !== 'dropped'
  }

  /** Sends a signal. Unless a saga of this id is running, the same commit starts one with `input`, even in place of one that has ended. */
  async signalWithStart(
    id: string,
    name: string,
    value: unknown,
    options: SignalOptions & Pick<StartOptions, 'timeout' | 'keepFor'> & { readonly input?: Input } = {},
  ): Promise<{ readonly id: string; readonly isNew: boolean }> {
    assertKnownOptions(options, ['input', 'key', 'timeout', 'keepFor', ...callOptionNames])
    const start = newRecord(this.#parts.world, this.#form, options.input, options)
    const signal = { ...signalOf(name, value, options.key), start }
    return {
      id,
      isNew: (await sendSignal(this.#parts, this.#pathOf(id), signal, callOf(options))) === 'started',
    }
  }

  /**
   * True: it will be undone, once its running steps have ended. False: it is too late, or it is being undone already. With `force` a saga is undone even past
   * its point of no return.
   */
  async cancel(id: string, options: CallOptions & { readonly force?: boolean } = {}): Promise<boolean> {
    warnOfUnknownOptions(options, ['force', ...callOptionNames])
    return await cancel(this.#parts, this.#pathOf(id), options.force === true, callOf(options))
  }

  /** Tries parked or failing work again now. A wait whose timeout has parked the saga begins again. False: there is none. */
  async retry(id: string, options?: CallOptions): Promise<boolean> {
    return await retry(this.#parts, this.#pathOf(id), options)
  }

  /**
   * Says that work was done by hand: the parked step or compensation, or any unfinished `step`, which then gives `result`. If the code no longer fits the history,
   * it goes on without the missing steps. False: there is nothing to skip.
   */
  async skip(
    id: string,
    options: CallOptions & { readonly step?: string; readonly result?: unknown } = {},
  ): Promise<boolean> {
    warnOfUnknownOptions(options, ['step', 'result', ...callOptionNames])
    const what = { name: options.step, result: inputText('result', options.result, valueBytesMax) }
    return await skip(this.#parts, this.#pathOf(id), what, callOf(options))
  }

  /** Runs it again from `step`, by default from its start, in any state. Those steps get new idempotency keys, and their earlier effects are not undone. */
  async restart(id: string, options: CallOptions & { readonly step?: string } = {}): Promise<void> {
    assertKnownOptions(options, ['step', ...callOptionNames])
    await restart(this.#parts, this.#pathOf(id), options.step, callOf(options))
  }

  /** Ends it and its children at once, frees their locks, and undoes nothing. False: it has ended already. */
  async terminate(id: string, options: CallOptions & { readonly reason?: string } = {}): Promise<boolean> {
    assertKnownOptions(options, ['reason', ...callOptionNames])
    const reason = shortText('reason', options.reason, 300) ?? 'an operator ended it'
    return await terminate(this.#parts, this.#pathOf(id), reason, callOf(options))
  }

  async #read(id: string, options: CallOptions | undefined): Promise<SagaRecord> {
    const path = this.#pathOf(id)
    const found = await readSaga(this.#parts.store, path, options)
    if (found === undefined) throw unknownSaga(path)
    return found.history.record
  }

  #pathOf(id: string): string {
    this.#parts.assertOpen()
    return pathOf(this.name, id)
  }
}

function signalOf(name: string, value: unknown, key: string | undefined): Signal {
  return {
    name: checkedName('signal', name),
    value: inputText('value', value, valueBytesMax),
    key: key === undefined ? undefined : checkedName('key', key),
  }
}

function callOf({ signal, timeoutMs, fence }: WriteOptions): WriteOptions {
  return { signal, timeoutMs, fence }
}
