import { type ByteString, bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import type { JsonValue } from '../../core/base/json-value.ts'
import type {
  CallOptions,
  Compare,
  KeyValue,
  Operation,
  Store,
  TxnReply,
} from '../../core/contracts/store.ts'
import type { HistoryRecorder, RecordedClient } from './history-recorder.ts'

export interface RecordedCallsOptions {
  readonly store: Pick<Store, 'range' | 'txn'>
  /** One history for single keys with their revisions, and one for transactions over several keys. */
  readonly histories: { readonly keys: HistoryRecorder; readonly txns: HistoryRecorder }
  /** The client's name in the histories. */
  readonly name: string
  /** A prefix for all keys, which the histories leave out. */
  readonly prefix?: ByteString
  /** The timeout and signal of each call. */
  readonly bound?: CallOptions
  /** Returns a unique value, so that each read shows which put it saw. The histories drop its trailing dots. */
  nextValue(): string
}

/** Makes one client's calls to a store, one at a time, and records each with its result for the checkers. */
export class RecordedCalls {
  readonly #options: RecordedCallsOptions
  readonly #keys: RecordedClient
  readonly #txns: RecordedClient

  constructor(options: RecordedCallsOptions) {
    this.#options = options
    this.#keys = options.histories.keys.client(options.name)
    this.#txns = options.histories.txns.client(options.name)
  }

  async get(key: string): Promise<KeyValue | undefined> {
    const { store, bound } = this.#options
    const reply = await this.#keys.perform(
      'get',
      { key },
      () => store.range({ key: this.#storeKey(key) }, bound),
      ({ kvs: [kv], revision }) => ({ value: valueOf(kv), modRevision: kv?.modRevision ?? 0, revision }),
    )
    return reply.kvs[0]
  }

  put(key: string): Promise<TxnReply> {
    const value = this.#options.nextValue()
    return this.#keys.perform(
      'put',
      { key, value: unpadded(value) },
      () => this.#txn([this.#putting(key, value)]),
      ({ revision }) => ({ revision }),
    )
  }

  delete(key: string): Promise<TxnReply> {
    return this.#keys.perform(
      'delete',
      { key },
      () => this.#txn([{ op: 'delete', key: this.#storeKey(key) }]),
      ({ revision, replies: [reply] }) => ({
        deleted: reply?.op === 'delete' && reply.deleted > 0,
        revision,
      }),
    )
  }

  /** Puts if the key's last change has this revision. 0 requires that the key does not exist. */
  compareAndPut(key: string, expected: number): Promise<TxnReply> {
    const value = this.#options.nextValue()
    const compare: Compare = { target: 'modRevision', key: this.#storeKey(key), op: '=', value: expected }
    return this.#keys.perform(
      'cas',
      { key, value: { expected, value: unpadded(value) } },
      () => this.#txn([this.#putting(key, value)], [compare]),
      ({ succeeded, revision }) => ({ succeeded, revision }),
    )
  }

  /** Reads some keys and then puts some, in one transaction. */
  txn(reads: readonly string[], puts: readonly string[]): Promise<TxnReply> {
    const values = puts.map((key) => [key, this.#options.nextValue()] as const)
    const steps: JsonValue = [
      ...reads.map((key) => ['get', key]),
      ...values.map(([key, value]) => ['put', key, unpadded(value)]),
    ]
    const then: Operation[] = [
      ...reads.map((key) => ({ op: 'range', key: this.#storeKey(key) }) as const),
      ...values.map(([key, value]) => this.#putting(key, value)),
    ]
    return this.#txns.perform(
      'txn',
      { value: steps },
      () => this.#txn(then),
      ({ replies }) => replies.map((reply) => (reply.op === 'range' ? valueOf(reply.kvs[0]) : null)),
    )
  }

  #txn(then: readonly Operation[], compare: readonly Compare[] = []): Promise<TxnReply> {
    return this.#options.store.txn({ compare, then }, this.#options.bound)
  }

  #storeKey(key: string): ByteString {
    return (this.#options.prefix ?? '') + key
  }

  #putting(key: string, value: string): Operation {
    return { op: 'put', key: this.#storeKey(key), value: bytesFromText(value) }
  }
}

function valueOf(kv: KeyValue | undefined): string | null {
  return kv === undefined ? null : unpadded(textFromBytes(kv.value))
}

/** Drops a value's padding, so that histories stay readable. */
function unpadded(value: string): string {
  return value.replace(/\.{2,}$/, '')
}
