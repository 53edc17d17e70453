import { valueDialects } from '../../contracts/values.ts'
import { parseExactJson } from '../../base/exact-json.ts'
import { checkLoss } from '../../contracts/check-loss.ts'
import { AlthingError, invalidArgument } from '../../contracts/errors.ts'
import { wholeNumber } from '../../contracts/whole-number.ts'
import type { StandardSchema } from '../../schemas/standard-schema.ts'
import { keySegment } from '../../block/names.ts'
import { dataText } from '../message.ts'
import { checkedData } from './checked-data.ts'
import { withSchemaDefaults } from './schema-defaults.ts'

// oxlint-disable-next-line typescript/no-explicit-any -- nothing declares the form of old data any more
export type Upgrade = (old: any) => unknown

export interface MessageTypeOptions<Data> {
  /** The schema version. Increment it for a change that older consumers cannot read. Default 1. */
  readonly version?: number
  /** Validates data before sending and after reading: Zod, Valibot, ArkType or any other Standard Schema. */
  readonly schema?: StandardSchema<Data>
  /** Upgrade functions by version: `from[1]` converts version 1 to version 2, and so on. */
  readonly from?: Readonly<Record<number, Upgrade>>
}

/** A payload with its message type and version. */
export interface TypedData {
  /** The message's payload. */
  readonly data: unknown
  /** The message type's name. If it is absent, the reader assumes its own type. */
  readonly type?: string | undefined
  /** The schema version of the payload. Default 1. */
  readonly version?: number | undefined
}

const maxVersion = 1_000_000

/** A versioned message type, which validates payloads and upgrades older ones. */
export class MessageType<Data = unknown> {
  readonly name: string
  readonly version: number
  /** The oldest message version that this type can read. */
  readonly oldest: number
  readonly schema: StandardSchema<Data> | undefined
  readonly #from: Readonly<Record<number, Upgrade>>

  constructor(name: string, options: MessageTypeOptions<Data> = {}) {
    const { version = 1, from = {} } = options
    this.name = decodeURIComponent(keySegment('type', name))
    this.version = wholeNumber('version', version, 1, maxVersion)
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

  /**
   * Validates a payload, fills in the schema's defaults, and tags it with its type and version.
   * @throws `invalid-argument` if it does not match the schema.
   */
  async encode(data: Data): Promise<Required<TypedData>> {
    const { schema } = this
    checkLoss('data', data, schema !== undefined)
    // The schema must see the data as a reader will, so it goes through JSON first.
    const text = dataText(data, 'data', schema ? 'quiet' : valueDialects.internal)
    const sent: unknown = text === '' ? undefined : parseExactJson(text)
    const checked = await checkedData(schema, sent)
    const stored = schema === undefined ? sent : await withSchemaDefaults(schema, sent, checked)
    return { data: stored, type: this.name, version: this.version }
  }

  /**
   * Upgrades a payload to the current version, and validates it.
   * @throws `incompatible-peer` (retryable) for a newer version, or `invalid-argument` for another type, an
   * unsupported old version or an invalid payload.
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

/** Declares a versioned message type, with its schema and the upgrades from older versions. */
export function messageType<Data = unknown>(
  name: string,
  options?: MessageTypeOptions<Data>,
): MessageType<Data> {
  return new MessageType(name, options)
}
