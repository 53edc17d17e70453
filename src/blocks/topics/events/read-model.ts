import { type Listing, pagedListing } from '../../../core/contracts/listing.ts'
import { callNames, callOptions } from '../../../core/contracts/known-options.ts'
import type { ByteString } from '../../../core/base/bytes.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { keySegment } from '../../../core/block/names.ts'
import { TypedStore } from '../../../core/store/typed-store.ts'
import type { TopicAccess } from '../topic-access.ts'

/** Options for `ReadModel.list`. */
export interface ReadModelListOptions extends CallOptions {
  /** The maximum number of keys to return. */
  readonly limit?: number
  /** The key to start at, inclusive. Use it for pagination. */
  readonly from?: string
}

/** One page of a read model. */
export interface ReadModelPage<Value> {
  /** The entries, sorted by key. */
  readonly items: readonly { readonly key: string; readonly value: Value }[]
  /** Whether more keys follow this page. */
  readonly more: boolean
}

interface LiveVersion {
  readonly version?: number
  readonly revision: number
}

export type ProjectionKeys = ReturnType<typeof projectionKeys>

// The store keys of a projection:
//
// live                        the version that is read
// VERSION/positions/STREAM    the version of the stream's last applied event
// VERSION/state/KEY           the projection's state
export function projectionKeys(prefix: ByteString, name: string) {
  const root = `${prefix}projections/${keySegment('projection', name)}/`
  return {
    live: `${root}live`,
    of: (version: number) => `${root}${version}/`,
    position: (version: number, id: string) => `${root}${version}/positions/${keySegment('stream', id)}`,
    state(version: number, key: string): string {
      if (typeof key !== 'string') throw invalidArgument('key', key, 'a string')
      return `${root}${version}/state/${key}`
    },
  }
}

/** Reads the state of a projection's live version. A call never mixes versions, even during a promotion. */
export class ReadModel<Value = unknown> {
  readonly #store: TypedStore<Value>
  readonly #keys: ProjectionKeys

  constructor({ store }: TopicAccess, prefix: ByteString, name: string) {
    this.#store = new TypedStore(store)
    this.#keys = projectionKeys(prefix, name)
  }

  /** Returns the live version, or `undefined` if the projection has never started. */
  async version(options: CallOptions = {}): Promise<number | undefined> {
    options = callOptions(options, callNames)
    return (await this.#live(options)).version
  }

  /** Returns a key's value, or `undefined` if it is not set. */
  async get(key: string, options: CallOptions = {}): Promise<Value | undefined> {
    options = callOptions(options, callNames)
    const { version = 0, revision } = await this.#live(options)
    return (await this.#store.get(this.#keys.state(version, key), { ...options, revision }))?.value
  }

  /** Lists the entries whose keys start with `prefix`, sorted by key. */
  list(
    prefix = '',
    options: ReadModelListOptions = {},
  ): Listing<ReadModelPage<Value>['items'][number], ReadModelPage<Value>> {
    let live: Promise<LiveVersion> | undefined
    const page = (given: ReadModelListOptions) =>
      this.#page(prefix, given, (call) => (live ??= this.#live(call)))
    return pagedListing(
      () => page(options),
      ({ items }) => items,
      ({ items, more }) =>
        more && items.length > 0 ? page({ ...options, from: `${items.at(-1)?.key}\0` }) : undefined,
    )
  }

  async #page(
    prefix: string,
    options: ReadModelListOptions,
    live: (call: CallOptions) => Promise<LiveVersion>,
  ): Promise<ReadModelPage<Value>> {
    options = callOptions(options, ['limit', 'from', ...callNames])
    const { limit, from = prefix, ...call } = options
    const { version = 0, revision } = await live(call)
    const storeKeyOf = (key: string): string => this.#keys.state(version, key)
    const { items, more } = await this.#store.list(storeKeyOf(prefix), {
      ...call,
      limit,
      skipCount: true,
      revision,
      from: storeKeyOf(from),
    })
    return { items: items.map(({ key, value }) => ({ key: key.slice(storeKeyOf('').length), value })), more }
  }

  async #live(call: CallOptions): Promise<LiveVersion> {
    const { items, revision } = await this.#store.list(this.#keys.live, call)
    return { version: items[0]?.value as number | undefined, revision }
  }
}
