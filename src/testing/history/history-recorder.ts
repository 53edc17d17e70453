import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { assert } from '../../core/base/assert.ts'
import { errorText } from '../../core/base/error-text.ts'
import { isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Clock } from '../../core/contracts/world.ts'
import type { JsonValue } from '../../core/base/json-value.ts'
import { type CallEvent, type EventOutcome, formatEvent, type HistoryEvent } from './event.ts'
import { type Operation, pairOperations } from './operation.ts'

/** Options for constructing a {@link HistoryRecorder}. */
export interface HistoryRecorderOptions {
  /**
   * The maximum number of calls to record. Beyond it, {@link HistoryRecorder.call} throws `overloaded`, since
   * a history with gaps cannot be checked. Default: 1,000,000.
   */
  readonly maxCalls?: number
  /** Receives each event as a JSON line without a newline. If set, the recorder keeps no events in memory. */
  readonly sink?: (line: string) => void
}

export interface CallArguments {
  /** The key that the operation acts on, if any. */
  readonly key?: string
  /** The argument of the operation. */
  readonly value?: JsonValue
}

/** A recorded call in flight. Call exactly one of its methods, once, to record the outcome. */
export interface RecordedCall {
  /** Records that the call succeeded, with its result. */
  ok(value?: JsonValue): void
  /** Records that the call failed and had no effect. */
  fail(error?: string): void
  /** Records that the outcome is unknown. This process id must not make further calls. */
  unknown(error?: string): void
}

/** Records the calls and results of concurrent clients, as a history for the consistency checkers. */
export class HistoryRecorder {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #maxCalls: number
  readonly #sink: ((line: string) => void) | undefined
  readonly #events: HistoryEvent[] = []
  readonly #open = new Set<string>()
  #calls = 0

  /** Creates a recorder that timestamps events with `clock`. */
  constructor(clock: Pick<Clock, 'monotonicMs'>, options: HistoryRecorderOptions = {}) {
    assertKnownOptions(options, ['maxCalls', 'sink'])
    this.#clock = clock
    this.#maxCalls = options.maxCalls ?? 1_000_000
    this.#sink = options.sink
  }

  /** The recorded events in order. Empty if `sink` is set. */
  get events(): readonly HistoryEvent[] {
    return this.#events
  }

  /** Calls recorded so far. */
  get calls(): number {
    return this.#calls
  }

  /** The events so far as operations; calls still open have an unknown outcome. */
  operations(): Operation[] {
    return pairOperations(this.#events)
  }

  /** Records the start of a call. Use the returned handle to record its outcome. */
  call(process: string, op: string, args: CallArguments = {}): RecordedCall {
    if (this.#calls >= this.#maxCalls) {
      throw refusal('overloaded', `the history has reached its limit of ${this.#calls} calls; raise maxCalls`)
    }
    assert(!this.#open.has(process), 'a process has one call open at a time', { process, op })
    this.#calls += 1
    this.#open.add(process)
    const event: CallEvent = { process, type: 'call', op, ...args, time: this.#clock.monotonicMs() }
    this.#write(event)
    let hasEnded = false
    const end = (outcome: EventOutcome, more: { value?: JsonValue; error?: string }) => {
      assert(!hasEnded, 'a call ends once', { process, op })
      hasEnded = true
      this.#end(event, outcome, more)
    }
    return {
      ok: (value) => end('ok', { value }),
      fail: (error) => end('fail', { error }),
      unknown: (error) => end('unknown', { error }),
    }
  }

  /** Creates a recording client that switches to a new process id after each unknown outcome. */
  client(name: string): RecordedClient {
    return new RecordedClient(this, name)
  }

  #end(call: CallEvent, outcome: EventOutcome, more: { value?: JsonValue; error?: string }): void {
    // A process whose call has an unknown outcome stays open, so that it can never call again.
    if (outcome !== 'unknown') this.#open.delete(call.process)
    const { process, op, key } = call
    const time = this.#clock.monotonicMs()
    this.#write({ process, type: 'return', op, key, ...more, time, outcome })
  }

  #write(event: HistoryEvent): void {
    if (this.#sink === undefined) this.#events.push(event)
    else this.#sink(formatEvent(event))
  }
}

/** Records the operations of one client, which makes one call at a time. */
export class RecordedClient {
  readonly #recorder: HistoryRecorder
  readonly #name: string
  #lives = 1

  /** Creates a client that records its calls under `name`. */
  constructor(recorder: HistoryRecorder, name: string) {
    this.#recorder = recorder
    this.#name = name
  }

  /** The process id of the next call: the name, then `name#2`, `name#3`, … after each unknown outcome. */
  get process(): string {
    return this.#lives === 1 ? this.#name : `${this.#name}#${this.#lives}`
  }

  /**
   * Records `perform` as one operation whose result is `result(value)`. A rejection is recorded as `fail`
   * when its `outcome` is `'none'`, and as `unknown` otherwise; it is then rethrown.
   */
  async perform<T>(
    op: string,
    args: CallArguments,
    perform: () => Promise<T>,
    result: (value: T) => JsonValue | undefined,
  ): Promise<T> {
    const call = this.#recorder.call(this.process, op, args)
    let value: T
    try {
      value = await perform()
    } catch (error) {
      const message = errorText(error)
      if (isAlthingError(error) && error.outcome === 'none') {
        call.fail(message)
      } else {
        this.#lives += 1
        call.unknown(message)
      }
      throw error
    }
    call.ok(result(value))
    return value
  }
}
