import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import type { Duration } from '../../../core/base/duration.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { AlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { CallOptions, Operation } from '../../../core/contracts/store.ts'
import { abortedError } from '../../../core/contracts/waiting.ts'
import { isAbsent, putJson, readKeys, recordIn, writtenAt } from '../../../core/block/key-operations.ts'
import { checkedName, randomId } from '../../../core/block/names.ts'
import { boundedJson } from '../../../core/messages/bounded-json.ts'
import { inputText } from '../json-text.ts'
import type { JournalParts } from './journal.ts'
import { keys, mayBeCancelled, pathOf, type SagaRecord, signalsIn, valueIn } from './saga-record.ts'
import { valueBytesMax } from './saga-run.ts'
import { parkedStep, type SagaStatus, statusOf } from './saga-status.ts'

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

export interface HandleParts extends JournalParts {
  assertOpen(): void
  /** The record once it has ended; `undefined` if there is none. */
  ended(path: string, signal: AbortSignal | undefined): Promise<SagaRecord | undefined>
}

export interface SagaForm {
  readonly kind: SagaRecord['kind']
  /** Where it starts. */
  readonly queue: string
  /** Throws `invalid-argument`. */
  check?(input: unknown): void
}

/** Starts, asks and steers the sagas or transactions of one name, from any process. */
export class SagaHandle<Input = unknown, Result = unknown> {
  readonly name: string
  readonly #parts: HandleParts
  readonly #form: SagaForm

  constructor(parts: HandleParts, name: string, form: SagaForm) {
    this.name = checkedName('name', name)
    this.#parts = parts
    this.#form = form
  }

  /** Once this resolves, it runs to its end whatever happens to this process. */
  async start(
    input: Input,
    options: StartOptions = {},
  ): Promise<{ readonly id: string; readonly isNew: boolean }> {
    assertKnownOptions(options, ['id', 'timeout', 'keepFor', 'signal'])
    const { world, writes, wake } = this.#parts
    const { kind, queue } = this.#form
    const nonce = randomId(world, 16)
    const { id = nonce, timeout, keepFor = '1d', signal } = options
    const path = this.#pathOf(id)
    if (signal?.aborted === true) throw abortedError(signal)
    this.#form.check?.(input)
    const atMs = world.clock.wallMs()
    const record: SagaRecord = {
      kind,
      nonce,
      queue,
      atMs,
      input: inputText('input', input, valueBytesMax),
      deadlineMs: timeout === undefined ? undefined : atMs + durationArgument('timeout', timeout, 1),
      keepMs: durationArgument('keepFor', keepFor, 1_000),
      state: 'running',
      steps: [],
    }
    // The job comes first: that keeps a new saga out of the store's reserve.
    const then = [...(await wake(queue, path)).then, putJson(keys.open + path, record)]
    const compare = [isAbsent(keys.open + path), isAbsent(keys.ended + path)]
    return { id, isNew: (await writes.write({ compare, then })) !== undefined }
  }

  /** `start`, then `result`. */
  async run(input: Input, options: StartOptions = {}): Promise<Result> {
    return await this.result((await this.start(input, options)).id, options)
  }

  /** Rejects with `failed` once it has been undone, and with `not-found`. Goes on waiting while it is parked. */
  async result(id: string, { signal }: Pick<CallOptions, 'signal'> = {}): Promise<Result> {
    const record = await this.#parts.ended(this.#pathOf(id), signal)
    if (record === undefined) throw this.#unknown(id)
    if (record.state === 'completed') return valueIn(record.result) as Result
    throw new AlthingError('failed', `${this.name} ${id} was rolled back: ${record.error}`, {
      details: { id, reason: record.error },
    })
  }

  /** Rejects with `not-found`. */
  async status(id: string, options?: CallOptions): Promise<SagaStatus> {
    const path = this.#pathOf(id)
    const [open, kv = open] = await readKeys(
      this.#parts.store,
      [keys.open + path, keys.ended + path],
      options,
    )
    if (kv === undefined) throw this.#unknown(id)
    return statusOf(path, recordIn(kv))
  }

  /** Answers its `waitFor(name)`. False: it has this signal already, has stopped waiting for it, or has ended. */
  async signal(id: string, name: string, value?: unknown, options?: CallOptions): Promise<boolean> {
    checkedName('signal', name)
    const text = inputText('value', value, valueBytesMax)
    return await this.#steer(id, options, ({ steps, state }, signals) => {
      const isLate = state !== 'running' || steps.some((step) => step.name === name && step.state !== 'open')
      if (isLate || signals.has(name)) return undefined
      return {
        op: 'put',
        key: keys.signals + this.#pathOf(id),
        value: boundedJson('the list of its signals', [...signals.set(name, text)]),
      }
    })
  }

  /** True: it will be undone, once its running steps have ended. False: it is too late, or it is being undone already. */
  async cancel(id: string, options?: CallOptions): Promise<boolean> {
    const put = putJson(keys.cancels + this.#pathOf(id), 'it was cancelled')
    return await this.#steer(id, options, (record) => (mayBeCancelled(record) ? put : undefined))
  }

  /** Tries parked or failing work again now. False: there is none. */
  async retry(id: string, options?: CallOptions): Promise<boolean> {
    const path = this.#pathOf(id)
    return await this.#steer(id, options, (record) => {
      if (!statusOf(path, record).actions.includes('retry')) return undefined
      for (const effort of record.steps.flatMap((step) => [step, step.undo ?? step]))
        if (effort.failures > 0) Object.assign(effort, { failures: 0, dueMs: undefined })
      return putJson(keys.open + path, { ...record, parked: undefined })
    })
  }

  /** Says that the parked step or compensation was done by hand. Such a step gives `undefined`. False: none is parked. */
  async skip(id: string, options?: CallOptions): Promise<boolean> {
    return await this.#steer(id, options, (record) => {
      const step = parkedStep(record)
      const effort = record.state === 'running' ? step : step?.undo
      if (effort === undefined) return undefined
      effort.state = 'done'
      return putJson(keys.open + this.#pathOf(id), { ...record, parked: undefined })
    })
  }

  /** Writes what `decide` makes of the present record, and wakes the saga. */
  async #steer(
    id: string,
    options: CallOptions | undefined,
    decide: (record: SagaRecord, signals: Map<string, string>) => Operation | undefined,
  ): Promise<boolean> {
    const { store, wake } = this.#parts
    const path = this.#pathOf(id)
    for (;;) {
      const [kv, ended, signals] = await readKeys(
        store,
        [keys.open + path, keys.ended + path, keys.signals + path],
        options,
      )
      if (ended !== undefined) return false
      if (kv === undefined) throw this.#unknown(id)
      const record = recordIn<SagaRecord>(kv)
      const write = decide(record, signalsIn(signals))
      if (write === undefined) return false
      const compare = [
        writtenAt(kv.key, kv.modRevision),
        writtenAt(keys.signals + path, signals?.modRevision ?? 0),
      ]
      const then = [write, ...(await wake(record.queue, path)).then]
      if ((await store.txn({ compare, then }, options)).succeeded) return true
    }
  }

  #pathOf(id: string): string {
    this.#parts.assertOpen()
    return pathOf(this.name, id)
  }

  #unknown(id: string): AlthingError {
    return refusal('not-found', `there is no ${this.name} ${id}: it was never started, or ended too long ago`)
  }
}
