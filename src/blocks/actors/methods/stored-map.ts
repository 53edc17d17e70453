import {
  byteStringFromText,
  type KeySpan,
  prefixRange,
  textFromByteString,
} from '../../../core/base/bytes.ts'
import { checkedName } from '../../../core/block/names.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import type { ActorMap, ActorMapRange } from '../collection-types.ts'
import { decode, type Draft } from './draft.ts'

/** An actor's map, as one method sees it: a key for each entry, overlaid with the method's own changes. */
export class StoredMap<Value> implements ActorMap<Value> {
  readonly #draft: Draft
  readonly #description: string
  readonly #root: string

  constructor(draft: Draft, name: string) {
    this.#draft = draft
    this.#description = `the map '${name}'`
    this.#root = draft.key(`map\t${name}\t`)
  }

  async get(name: string): Promise<Value | undefined> {
    const key = this.#keyOf(name)
    const changes = this.#draft.owner.changes()
    const isChanged = changes !== undefined && (changes.values.has(key) || changes.clears(key))
    const value = isChanged ? changes.values.get(key) : (await this.#draft.read({ key }))[0]?.value
    return value && decode<Value>(value)
  }

  set(name: string, value: Value): void {
    const key = this.#keyOf(name)
    const bytes = this.#draft.encode(`a value of ${this.#description}`, value)
    this.#draft.changeCollection(this.#description).put(key, bytes)
  }

  delete(name: string): void {
    this.#draft.owner.change(this.#description).put(this.#keyOf(name), undefined)
  }

  clear(): void {
    this.#draft.owner.change(this.#description).clear(prefixRange(this.#root))
  }

  async entries(range: ActorMapRange = {}): Promise<[string, Value][]> {
    assertKnownOptions(range, ['prefix', 'after', 'before', 'limit', 'reverse'])
    const { reverse = false } = range
    const limit =
      range.limit === undefined ? Infinity : wholeNumber('limit', range.limit, 1, Number.MAX_SAFE_INTEGER)
    const span = this.#spanOf(range)
    const write = this.#draft.owner.changes()
    const changes = [...(write?.values ?? [])].filter(([key]) => span.key <= key && key < span.end)
    const isEmpty = span.key >= span.end || write?.clears(this.#root) === true
    const order = reverse ? 'descending' : 'ascending'
    const direction = reverse ? -1 : 1
    // Each change of this method may hide one stored entry.
    const stored = isEmpty ? [] : await this.#draft.read({ ...span, order, limit: limit + changes.length })
    return [...new Map([...stored.map(({ key, value }) => [key, value] as const), ...changes])]
      .filter((entry): entry is [string, Uint8Array] => entry[1] !== undefined)
      .sort(([a], [b]) => (a < b ? -direction : direction))
      .slice(0, limit)
      .map(([key, value]) => [textFromByteString(key.slice(this.#root.length)), decode<Value>(value)])
  }

  #spanOf({ prefix = '', after = '', before }: ActorMapRange): KeySpan {
    const bound = (field: string, text: string): string => {
      if (typeof text !== 'string') throw invalidArgument(field, text, 'a string')
      return this.#root + byteStringFromText(text)
    }
    const { key, end } = prefixRange(bound('prefix', prefix))
    const from = `${bound('after', after)}\0`
    const to = before === undefined ? end : bound('before', before)
    return { key: from > key ? from : key, end: to < end ? to : end }
  }

  #keyOf(name: string): string {
    return this.#root + byteStringFromText(checkedName('key', name))
  }
}
