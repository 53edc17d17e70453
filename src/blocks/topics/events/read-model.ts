import type { ByteString } from '../../../core/base/bytes.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { keySegment } from '../../../core/block/names.ts'
import { TypedStore } from '../../../core/store/typed-store.ts'
import type { TopicAccess } from '../topic-access.ts'
import { callOptionNames } from '../topic-options.ts'

export interface ReadModelListOptions extends CallOptions {
  readonly limit?: number
  /** The first key wanted, to go on where a page ended. */
  readonly from?: string
}

export interface ReadModelPage<Value> {
  readonly items: readonly { readonly key: string; readonly value: Value }[]
  readonly more: boolean
}

/**
 * Where a projection is in the store:
 *
 *     live                        the version that is read
 *     VERSION/positions/STREAM    the version of the stream's last event that was applied
 *     VERSION/state/KEY           what the projection has put
 */
export class ProjectionKeys {
  readonly live: ByteString
  readonly #prefix: ByteString

  constructor(prefix: ByteString, name: string) {
    this.#prefix = `${prefix}projections/${keySegment('projection', name)}/`
    this.live = `${this.#prefix}live`
  }

  of(version: number): ByteString {
    return `${this.#prefix}${version}/`
  }

  position(version: number, stream: string): ByteString {
    return `${this.of(version)}positions/${keySegment('stream', stream)}`
  }

  state(version: number, key: string): string {
    if (typeof key !== 'string') throw invalidArgument('key', key, 'a text')
    return `${this.of(version)}state/${key}`
  }
}

/** The keys of a projection's live version. Each call sees one version, also during a switch. */
export class ReadModel<Value = unknown> {
  readonly #store: TypedStore<Value>
  readonly #keys: ProjectionKeys

  constructor({ store }: TopicAccess, prefix: ByteString, name: string) {
    this.#store = new TypedStore(store)
    this.#keys = new ProjectionKeys(prefix, name)
  }

  /** `undefined` before the projection has first started. */
  async version(options: CallOptions = {}): Promise<number | undefined> {
    assertKnownOptions(options, callOptionNames)
    return (await this.#live(options)).version
  }

  async get(key: string, options: CallOptions = {}): Promise<Value | undefined> {
    assertKnownOptions(options, callOptionNames)
    const { version = 0, revision } = await this.#live(options)
    return (await this.#store.get(this.#keys.state(version, key), { ...options, revision }))?.value
  }

  /** The keys that start with `prefix`, in order. */
  async list(prefix = '', options: ReadModelListOptions = {}): Promise<ReadModelPage<Value>> {
    assertKnownOptions(options, ['limit', 'from', ...callOptionNames])
    const { limit, from = prefix, ...call } = options
    const { version = 0, revision } = await this.#live(call)
    const full = (key: string): string => this.#keys.state(version, key)
    const { items, more } = await this.#store.list(full(prefix), {
      ...call,
      limit,
      revision,
      from: full(from),
    })
    return { items: items.map(({ key, value }) => ({ key: key.slice(full('').length), value })), more }
  }

  async #live(call: CallOptions): Promise<{ readonly version?: number; readonly revision: number }> {
    const { items, revision } = await this.#store.list(this.#keys.live, call)
    return { version: items[0]?.value as number | undefined, revision }
  }
}
