// Splits a graph's state into the items of its lists, so that each message is serialized and stored only once.
import { isUtf8 } from 'node:buffer'
import type { BaseCheckpointSaver } from '@langchain/langgraph'

export type Serializer = BaseCheckpointSaver['serde']

/** A value whose leaves are serialized. A `Shared` stands for one or more leaves that are stored elsewhere. */
export type Tree<Shared = never> =
  | string
  | Shared
  | { readonly items: readonly Tree<Shared>[] }
  | { readonly fields: Readonly<Record<string, Tree<Shared>>> }

/** A leaf that many values contain. Readers get copies of its `template`, which is faster than parsing it again. */
export class Item {
  readonly text: string
  template: object | undefined

  constructor(text: string) {
    this.text = text
  }
}

type Fields = Record<string, unknown>
const maxDepth = 3

export class ValueCodec {
  readonly #serializer: () => Serializer
  /** The text of each serialized object. A node may change one in place, so it is compared with a copy first. */
  readonly #serialized = new WeakMap<object, { readonly text: string; readonly template: unknown }>()

  constructor(serializer: () => Serializer) {
    this.#serializer = serializer
  }

  split(given: unknown, depth = 0): Tree | Promise<Tree> {
    const value = isSend(given) ? fieldsOfSend(given) : given
    if (!holdsList(value, depth)) return this.#dump(value)
    if (Array.isArray(value)) {
      const items = Array.from(value, (item) => (isSend(item) ? this.split(item, depth) : this.#dump(item)))
      return settled(items).then((items) => ({ items }))
    }
    const entries = Object.entries(value as Fields).filter(([, field]) => typeof field !== 'function')
    const fields = entries.map(async ([name, field]) => [name, await this.split(field, depth + 1)] as const)
    return Promise.all(fields).then((all) => ({ fields: Object.fromEntries(all) }))
  }

  join(tree: Tree<Item>): unknown {
    if (typeof tree === 'string') return this.#load(tree)
    if (tree instanceof Item) return tree.template === undefined ? this.#parseItem(tree) : this.#copyOf(tree)
    if ('items' in tree) return settled(tree.items.map((item) => this.join(item)))
    const fields = Object.entries(tree.fields).map(async ([name, field]) => [name, await this.join(field)])
    return Promise.all(fields).then(Object.fromEntries)
  }

  /** Serializes a leaf as `TYPE:TEXT`, or as `TYPE=BASE64` if it is binary. */
  #dump(value: unknown): string | Promise<string> {
    const seen = this.#serialized.get(value as object)
    if (seen !== undefined && isSame(value, seen.template)) return seen.text
    const template = templateOf(value)
    const dumping = this.#serializer().dumpsTyped(typeof value === 'function' ? null : value)
    return dumping.then(([type, data]) => {
      const bytes = Buffer.from(data)
      const text = isUtf8(bytes) ? `${type}:${bytes.toString()}` : `${type}=${bytes.toString('base64')}`
      if (template !== undefined) this.#serialized.set(value as object, { text, template })
      return text
    })
  }

  #load(text: string): Promise<unknown> {
    const at = text.search(/[:=]/)
    const bytes = Buffer.from(text.slice(at + 1), text[at] === ':' ? 'utf8' : 'base64')
    return this.#serializer().loadsTyped(text.slice(0, at), new Uint8Array(bytes))
  }

  async #parseItem(item: Item): Promise<unknown> {
    const value = await this.#load(item.text)
    item.template = templateOf(value)
    if (item.template !== undefined) this.#serialized.set(value as object, item)
    return value
  }

  #copyOf(item: Item): unknown {
    const value = copy(item.template, 0) as object
    this.#serialized.set(value, item)
    return value
  }
}

/** `Promise.all` would make a promise for each of the many items that are ready. */
async function settled<Value>(items: (Value | Promise<Value>)[]): Promise<Value[]> {
  const waits: Promise<unknown>[] = []
  for (const [at, item] of items.entries())
    if (item instanceof Promise) waits.push(item.then((value) => (items[at] = value)))
  await Promise.all(waits)
  return items as Value[]
}

function isSend(value: unknown): value is Fields {
  return (value as Fields | undefined)?.['lg_name'] === 'Send'
}

function fieldsOfSend({ node, args, timeout }: Fields): Fields {
  return timeout === undefined ? { node, args } : { node, args, timeout }
}

function isPlain(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}

/** Whether to split a value. Lists of numbers stay whole, and so do objects that the serializer treats specially. */
function holdsList(value: unknown, depth: number): boolean {
  if (Array.isArray(value)) return typeof value[0] === 'object' || typeof value[0] === 'string'
  if (depth === maxDepth || !isPlain(value) || 'lc' in value || 'toJSON' in value) return false
  return Object.values(value).some((field) => holdsList(field, depth + 1))
}

const messageMark = Symbol.for('langchain.message')
const uncopyable = new Error('only plain data and messages can be copied')

function templateOf(value: unknown): object | undefined {
  try {
    return typeof value === 'object' && value !== null ? (copy(value, 0) as object) : undefined
  } catch {
    return undefined
  }
}

/** Copies plain data and messages, and throws for anything else. The depth limit also stops cycles. */
function copy(value: unknown, depth: number): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (depth > 32) throw uncopyable
  if (Array.isArray(value)) return value.map((item) => copy(item, depth + 1))
  if (!isPlain(value) && !(messageMark in value)) throw uncopyable
  const made: Fields = isPlain(value)
    ? { ...value }
    : Object.assign(Object.create(Object.getPrototypeOf(value)), value)
  for (const name in made) if (typeof made[name] === 'object') made[name] = copy(made[name], depth + 1)
  return made
}

function isSame(value: unknown, template: unknown): boolean {
  if (typeof template !== 'object' || template === null) return Object.is(value, template)
  if (typeof value !== 'object' || value === null) return false
  if (Object.getPrototypeOf(value) !== Object.getPrototypeOf(template)) return false
  if (Array.isArray(template)) {
    const items = value as unknown[]
    return items.length === template.length && template.every((item, at) => isSame(items[at], item))
  }
  const names = Object.keys(value)
  let at = 0
  for (const name in template)
    if (names[at++] !== name || !isSame((value as Fields)[name], (template as Fields)[name])) return false
  return at === names.length
}
