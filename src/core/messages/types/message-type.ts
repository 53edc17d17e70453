import { parseExactJson } from '../../base/exact-json.ts'
import { AlthingError, invalidArgument } from '../../contracts/errors.ts'
import { wholeNumber } from '../../contracts/whole-number.ts'
import type { StandardSchema } from '../../schemas/standard-schema.ts'
import { keySegment } from '../../block/names.ts'
import { dataText } from '../message.ts'
import { checkedData } from './checked-data.ts'

// oxlint-disable-next-line typescript/no-explicit-any -- nothing declares the form of old data any more
export type Upgrade = (old: any) => unknown

export interface MessageTypeOptions<Data> {
  /** Of the form of its data. Raise it by one for a change that older programs cannot read. Default 1. */
  readonly version?: number
  /** Checks data before they are sent, and after they are read: zod, valibot, arktype or any other Standard Schema. */
  readonly schema?: StandardSchema<Data>
  /** `from[1]` makes data of version 2 of those of version 1, and so on up to this version. */
  readonly from?: Readonly<Record<number, Upgrade>>
}

/** Data as they are stored or sent, and what they are. */
export interface TypedData {
  readonly data: unknown
  /** Absent: it was sent without a type, and is taken as this one. */
  readonly type?: string | undefined
  /** Default 1. */
  readonly version?: number | undefined
}

const versionMax = 1_000_000

/** One kind of message, in the form that this program knows. */
export class MessageType<Data = unknown> {
  readonly name: string
  readonly version: number
  /** The oldest version that it can read. */
  readonly oldest: number
  readonly schema: StandardSchema<Data> | undefined
  readonly #from: Readonly<Record<number, Upgrade>>

  constructor(name: string, options: MessageTypeOptions<Data> = {}) {
    const { version = 1, from = {} } = options
    this.name = decodeURIComponent(keySegment('type', name))
    this.version = wholeNumber('version', version, 1, versionMax)
    this.schema = options.schema
    this.#from = from
    const versions = Object.keys(from).map(Number)
    this.oldest = Math.min(version, ...versions)
    for (let old = this.oldest; old < version; old++)
      if (typeof from[old] !== 'function') throw invalidArgument(`from.${old}`, from[old], 'a function')
    const wrong = versions.find((old) => !(Number.isInteger(old) && old >= 1 && old < version))
    if (wrong !== undefined)
      throw invalidArgument('from', wrong, `keyed by versions below the current one, ${version}`)
  }

  /** What to store or send. Throws `invalid-argument`, naming the field, for data that readers would refuse. */
  async encode(data: Data): Promise<Required<TypedData>> {
    const text = dataText(data)
    const sent: unknown = text === '' ? undefined : parseExactJson(text)
    await checkedData(this.schema, sent)
    return { data: sent, type: this.name, version: this.version }
  }

  /**
   * The data in today's form. Throws `incompatible-peer`, which is retryable, for a version that this program does not know yet, and `invalid-argument` for another type, a version too old, or data that do not
   * fit the schema.
   */
  async decode({ data, type = this.name, version = 1 }: TypedData): Promise<Data> {
    if (type !== this.name) throw invalidArgument('type', type, `'${this.name}'`)
    if (version > this.version)
      throw new AlthingError(
        'incompatible-peer',
        `${type} has version ${version}, and this program reads up to ${this.version}: update the program`,
        { outcome: 'none', retryable: true, details: { type, version, known: this.version } },
      )
    if (version < this.oldest)
      throw invalidArgument('version', version, `from ${this.oldest} to ${this.version} for ${type}`)
    let upgraded = data
    for (let old = version; old < this.version; old++) upgraded = this.#from[old]?.(upgraded)
    return await checkedData(this.schema, upgraded)
  }
}

/** Declares a kind of message: what its data are, and how those of older versions become them. */
export function messageType<Data = unknown>(
  name: string,
  options?: MessageTypeOptions<Data>,
): MessageType<Data> {
  return new MessageType(name, options)
}
