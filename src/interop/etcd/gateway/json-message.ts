// Translates the JSON gateway's messages between JSON and the wire format of protocol buffers.
import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { asBuffer } from '../../../core/base/bytes.ts'
import { GrpcError } from '../grpc/grpc-error.ts'
import { enums, messages } from './json-schema.ts'

interface Field {
  readonly name: string
  /** The name in camel case, which requests may use too. */
  readonly camelName: string
  readonly number: number
  readonly type: string
  readonly isList: boolean
}

const integers: Readonly<Record<string, { readonly min: bigint; readonly max: bigint }>> = {
  int64: { min: -(2n ** 63n), max: 2n ** 63n - 1n },
  uint64: { min: 0n, max: 2n ** 64n - 1n },
}
const enumRange = { min: -(2n ** 31n), max: 2n ** 31n - 1n }

export class JsonMessage {
  readonly fields: readonly Field[]

  /** `text` lists the fields in the notation of `json-schema.ts`. */
  constructor(text: string) {
    let number = 0
    this.fields = [...text.matchAll(/(\w+):(\w+)(\[\])?(?:=(\d+))?/g)].map(
      ([, name = '', type = '', listMark, givenNumber]) => {
        number = givenNumber === undefined ? number + 1 : Number(givenNumber)
        const camelName = name.replace(/_(\w)/g, (_, letter: string) => letter.toUpperCase())
        return { name, camelName, number, type, isList: listMark !== undefined }
      },
    )
  }

  /** Converts a client's JSON. As in etcd, unknown fields and nulls are ignored. An error names the bad field. */
  encode(json: unknown): Buffer {
    const writer = new BinaryWriter()
    this.#write(writer, json, 'the request')
    return asBuffer(writer.finish())
  }

  /** Converts a message that we have encoded ourselves. 64-bit integers become strings, and bytes Base64. */
  decode(bytes: Uint8Array): object {
    const reader = new BinaryReader(bytes)
    const json: Record<string, unknown> = {}
    while (reader.pos < reader.len) {
      const [number, wireType] = reader.tag()
      const field = this.fields.find((each) => each.number === number)
      if (field === undefined) reader.skip(wireType, number)
      else if (field.isList)
        ((json[field.name] ??= []) as unknown[]).push(JsonMessage.#read(reader, field.type))
      else json[field.name] = JsonMessage.#read(reader, field.type)
    }
    return json
  }

  static #read(reader: BinaryReader, type: string): unknown {
    if (type === 'int64' || type === 'uint64') return String(reader[type]())
    if (type === 'uint32' || type === 'bool' || type === 'string') return reader[type]()
    if (type === 'bytes') return asBuffer(reader.bytes()).toString('base64')
    const inner = messagesByName.get(type)
    if (inner !== undefined) return inner.decode(reader.bytes())
    const number = reader.int32()
    return enums[type]?.[number] ?? number
  }

  #write(writer: BinaryWriter, json: unknown, place: string): void {
    if (typeof json !== 'object' || json === null || Array.isArray(json))
      throw invalidField(place, json, 'an object')
    for (const field of this.fields) {
      const { [field.name]: snake, [field.camelName]: camel } = json as Readonly<Record<string, unknown>>
      const value = camel ?? snake ?? undefined
      if (value === undefined) continue
      if (field.isList && !Array.isArray(value)) throw invalidField(field.name, value, 'a list')
      for (const each of field.isList ? (value as unknown[]) : [value])
        JsonMessage.#writeOne(writer, field, each)
    }
  }

  static #writeOne(writer: BinaryWriter, { name, number, type }: Field, value: unknown): void {
    const inner = messagesByName.get(type)
    if (inner !== undefined) {
      inner.#write(writer.tag(number, WireType.LengthDelimited).fork(), value, name)
      writer.join()
    } else if (type === 'bytes' || type === 'string') {
      if (typeof value !== 'string') throw invalidField(name, value, 'a string')
      writer
        .tag(number, WireType.LengthDelimited)
        .bytes(type === 'bytes' ? fromBase64(name, value) : Buffer.from(value))
    } else writer.tag(number, WireType.Varint).uint64(BigInt.asUintN(64, varintOf(name, type, value)))
  }
}

const messagesByName = new Map(Object.entries(messages).map(([name, text]) => [name, new JsonMessage(text)]))

function varintOf(name: string, type: string, value: unknown): bigint {
  if (type === 'bool') {
    if (typeof value !== 'boolean') throw invalidField(name, value, 'true or false')
    return BigInt(value)
  }
  const names = enums[type]
  const index = typeof value === 'string' ? (names?.indexOf(value) ?? -1) : -1
  if (index >= 0) return BigInt(index)
  const { min, max } = integers[type] ?? enumRange
  const isDigits = typeof value === 'string' && names === undefined && /^-?\d{1,20}$/.test(value)
  const integer =
    isDigits || typeof value === 'bigint' || Number.isInteger(value) ? BigInt(value as string) : undefined
  if (integer !== undefined && integer >= min && integer <= max) return integer
  const allowed = names === undefined ? `an integer from ${min} to ${max}` : `one of ${names.join(', ')}`
  throw invalidField(name, value, allowed)
}

// Decodes Base64 strictly. Node.js skips invalid characters, which would turn a key sent as plain text into another
// key. Line breaks pass, because the `base64` command writes them.
function fromBase64(name: string, given: string): Buffer {
  const text = given.replace(/[\r\n]/g, '')
  if (text.length % 4 !== 0 || !/^[A-Za-z0-9+/]*={0,2}$/.test(text))
    throw invalidField(name, given, 'Base64 with padding')
  return Buffer.from(text, 'base64')
}

function invalidField(name: string, value: unknown, allowed: string): GrpcError {
  const isText = typeof value === 'string' || typeof value === 'object'
  const shown = isText
    ? JSON.stringify(value, (_, part) => (typeof part === 'bigint' ? String(part) : part))
    : String(value as number)
  // A password must not be repeated in an answer that clients log.
  const given = name === 'password' ? 'of another type' : shown.slice(0, 60)
  return new GrpcError('invalidArgument', `althing: ${name} is ${given}, but must be ${allowed}`)
}
