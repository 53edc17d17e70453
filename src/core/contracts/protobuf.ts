import { asBuffer } from '../base/bytes.ts'
import { errorText } from '../base/error-text.ts'
import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { AlthingError, isAlthingError } from './errors.ts'

/**
 * Declares protocol-buffer messages (proto3) as tables of fields, for binary and JSON. A library does the wire
 * format.
 *
 * A message is `message({ key: one(1, latin1), modRevision: one(3, int) })`, and has `encode` and `decode`. Absent
 * fields decode to their type's zero, and absent messages to `undefined`. Unknown fields are skipped. Zeros are not
 * written, as proto3 requires: etcd would take a written empty `range_end` for no end at all.
 */
export interface FieldType<In, Out> {
  readonly wireType: WireType
  zero(): Out
  isZero(value: In): boolean
  write(writer: BinaryWriter, value: In): void
  read(reader: BinaryReader): Out
  /** Reads the value's JSON form. Throws `corrupt`. */
  fromJson(value: unknown): Out
}

export interface Field<In, Out> {
  readonly number: number
  readonly wireType: WireType
  /** A packed list of numbers may also arrive one by one. */
  readonly isPacked?: boolean
  initial(): Out
  write(writer: BinaryWriter, value: In): void
  /** `before` is what the field holds from earlier occurrences. */
  read(reader: BinaryReader, before: Out, wireType: WireType): Out
  fromJson(value: unknown): Out
}

type Fields = Readonly<Record<string, Field<never, unknown>>>
type InOf<F> = F extends Field<infer In, infer _Out> ? In : never
type OutOf<F> = F extends Field<infer _In, infer Out> ? Out : never
type MessageIn<F extends Fields> = { readonly [Name in keyof F]?: InOf<F[Name]> | undefined }
type MessageOut<F extends Fields> = { readonly [Name in keyof F]: OutOf<F[Name]> }

export interface Message<In, Out> extends FieldType<In, Out | undefined> {
  encode(value: In): Buffer
  /** Throws `corrupt`. */
  decode(bytes: Uint8Array): Out
  /** Throws `corrupt`. */
  fromJson(value: unknown): Out
}

export type Sent<M> = M extends Message<infer In, unknown> ? In : never
export type Received<M> = M extends Message<never, infer Out> ? Out : never

/** A field with a single value. */
export function one<In, Out>(number: number, type: FieldType<In, Out>): Field<In, Out> {
  return {
    number,
    wireType: type.wireType,
    initial: () => type.zero(),
    write(writer, value) {
      if (type.isZero(value)) return
      writer.tag(number, type.wireType)
      type.write(writer, value)
    },
    read: (reader) => type.read(reader),
    fromJson: (value) => type.fromJson(value),
  }
}

/** A member of a `oneof`. It is written even when it is zero, because its presence has meaning. */
export function choice<In, Out>(number: number, type: FieldType<In, Out>): Field<In, Out> {
  return one(number, { ...type, isZero: () => false })
}

/** A {@link choice} that reads as `undefined` where it is absent. */
export function optional<In, Out>(number: number, type: FieldType<In, Out>): Field<In, Out | undefined> {
  return { ...choice(number, type), initial: () => undefined }
}

/** A repeated field of messages or byte strings. For numbers, use {@link packed}. */
export function many<In, Out>(
  number: number,
  type: FieldType<In, Out>,
): Field<readonly In[], NonNullable<Out>[]> {
  return {
    number,
    wireType: WireType.LengthDelimited,
    initial: () => [],
    write(writer, values) {
      for (const value of values) {
        writer.tag(number, WireType.LengthDelimited)
        type.write(writer, value)
      }
    },
    read(reader, before) {
      before.push(type.read(reader) as NonNullable<Out>)
      return before
    },
    fromJson: (values) => {
      if (!Array.isArray(values)) throw malformed('expected a list')
      return values.map((value) => type.fromJson(value) as NonNullable<Out>)
    },
  }
}

/** A list of integers. */
export function packed(number: number): Field<readonly number[], number[]> {
  return {
    ...many(number, int),
    isPacked: true,
    write(writer, values) {
      if (values.length === 0) return
      writer.tag(number, WireType.LengthDelimited).fork()
      for (const value of values) int.write(writer, value)
      writer.join()
    },
    read(reader, before, wireType) {
      // A number that arrives alone has no length. A length of 1 reads it, and nothing more.
      const length = wireType === WireType.Varint ? 1 : reader.uint32()
      const end = reader.pos + length
      while (reader.pos < end) before.push(int.read(reader))
      return before
    },
  }
}

/** A 64-bit integer that is read as a number. Beyond 2^53 it is rounded, and no longer a safe integer. */
export const int: FieldType<number | bigint, number> = {
  wireType: WireType.Varint,
  zero: () => 0,
  isZero: (value) => value === 0 || value === 0n,
  // Both calls write the same bytes, and `uint32` needs no bigint.
  write: (writer, value) =>
    typeof value === 'number' && value >>> 0 === value ? writer.uint32(value) : writer.int64(value),
  read: (reader) => Number(reader.int64()),
  fromJson: (value) => Number(given(isWholeNumber, value)),
}

/** A signed 64-bit integer that is read with all its bits. */
export const exactInt: FieldType<number | bigint, bigint> = {
  ...int,
  zero: () => 0n,
  read: (reader) => BigInt(reader.int64()),
  fromJson: (value) => BigInt(given(isWholeNumber, value)),
}

/** An unsigned 64-bit integer, as a bigint. */
export const wideInt: FieldType<bigint, bigint> = {
  ...exactInt,
  write: (writer, value) => writer.uint64(value),
  read: (reader) => BigInt(reader.uint64()),
}

/** A 64-bit integer of fixed length, in decimal digits. */
export const fixed64: FieldType<string, string> = {
  wireType: WireType.Bit64,
  zero: () => '0',
  isZero: (value) => value === '0',
  write: (writer, value) => writer.fixed64(value),
  read: (reader) => String(reader.fixed64()),
  fromJson: (value) => String(BigInt(given(isWholeNumber, value))),
}

export const double: FieldType<number, number> = {
  wireType: WireType.Bit64,
  zero: () => 0,
  isZero: (value) => value === 0,
  write: (writer, value) => writer.double(value),
  read: (reader) => reader.double(),
  fromJson: (value) => Number(given(isNumber, value)),
}

export const bool: FieldType<boolean, boolean> = {
  wireType: WireType.Varint,
  zero: () => false,
  isZero: (value) => !value,
  write: (writer, value) => writer.bool(value),
  read: (reader) => reader.bool(),
  fromJson: (value) => given(isBoolean, value),
}

export const utf8: FieldType<string, string> = {
  wireType: WireType.LengthDelimited,
  zero: () => '',
  isZero: (value) => value === '',
  write: (writer, value) => writer.string(value),
  read: (reader) => reader.string(),
  fromJson: (value) => given(isText, value),
}

/** Bytes that are read as a byte string, for keys. */
export const latin1: FieldType<string, string> = {
  ...utf8,
  write: (writer, value) => writer.bytes(Buffer.from(value, 'latin1')),
  read: (reader) => asBuffer(reader.bytes()).toString('latin1'),
  fromJson: (value) => fromBase64(value).toString('latin1'),
}

/** Bytes as hexadecimal digits, for ids. Their JSON form is hexadecimal too, unlike that of other bytes. */
export const hex: FieldType<string, string> = {
  ...utf8,
  write: (writer, value) => writer.bytes(Buffer.from(value, 'hex')),
  read: (reader) => asBuffer(reader.bytes()).toString('hex'),
  fromJson: (value) => given(isText, value).toLowerCase(),
}

/** Bytes that are read as a copy, so that they do not keep the message in memory. */
export const bytes: FieldType<Uint8Array, Uint8Array> = {
  wireType: WireType.LengthDelimited,
  zero: () => new Uint8Array(0),
  isZero: (value) => value.byteLength === 0,
  write: (writer, value) => writer.bytes(value),
  read: (reader) => new Uint8Array(reader.bytes()),
  fromJson: (value) => fromBase64(value),
}

export function message<F extends Fields>(fields: F): Message<MessageIn<F>, MessageOut<F>> {
  const entries = Object.entries(fields)
  const byNumber = new Map(entries.map(([name, field]) => [field.number, { name, field }]))
  const writeFields = (writer: BinaryWriter, value: Readonly<Record<string, unknown>>): void => {
    for (const [name, field] of entries) {
      const given = value[name]
      if (given !== undefined) field.write(writer, given as never)
    }
  }
  const readFields = (reader: BinaryReader, end: number): MessageOut<F> => {
    const value: Record<string, unknown> = {}
    for (const [name, field] of entries) value[name] = field.initial()
    while (reader.pos < end) {
      const [number, wireType] = reader.tag()
      const known = byNumber.get(number)
      if (known === undefined) reader.skip(wireType, number)
      else if (known.field.wireType !== wireType && !(known.field.isPacked && wireType === WireType.Varint))
        throw malformed(`field ${number} has wire type ${wireType}`)
      else value[known.name] = known.field.read(reader, value[known.name], wireType)
    }
    if (reader.pos !== end) throw malformed('a field extends past the end of the message')
    return value as MessageOut<F>
  }
  return {
    wireType: WireType.LengthDelimited,
    zero: () => undefined,
    isZero: () => false,
    write(writer, value) {
      writer.fork()
      writeFields(writer, value)
      writer.join()
    },
    read(reader) {
      const length = reader.uint32()
      return readFields(reader, reader.pos + length)
    },
    encode(value) {
      const writer = new BinaryWriter()
      writeFields(writer, value)
      return asBuffer(writer.finish())
    },
    decode: (data) => decoded(() => readFields(new BinaryReader(data), data.byteLength)),
    fromJson(json) {
      if (typeof json !== 'object' || json === null || Array.isArray(json))
        throw malformed('expected an object')
      const value: Record<string, unknown> = {}
      for (const [name, field] of entries) {
        const given = (json as Readonly<Record<string, unknown>>)[name] ?? undefined
        value[name] = given === undefined ? field.initial() : field.fromJson(given)
      }
      return value as MessageOut<F>
    },
  }
}

/** Refers to a message that is defined later, for recursive types. */
export function later<In, Out>(type: () => Message<In, Out>): FieldType<In, Out | undefined> {
  return {
    wireType: WireType.LengthDelimited,
    zero: () => undefined,
    isZero: () => false,
    write: (writer, value) => type().write(writer, value),
    read: (reader) => type().read(reader),
    fromJson: (value) => type().fromJson(value),
  }
}

function given<T>(isRight: (value: unknown) => value is T, value: unknown): T {
  if (isRight(value)) return value
  throw malformed(`a value of type ${typeof value} does not match its field`)
}

const isText = (value: unknown): value is string => typeof value === 'string'
const isBoolean = (value: unknown): value is boolean => typeof value === 'boolean'
/** In JSON, a 64-bit integer is a string or a number. */
const isWholeNumber = (value: unknown): value is number | string =>
  typeof value === 'number' ? Number.isInteger(value) : isText(value) && /^-?\d{1,20}$/.test(value)
const isNumber = (value: unknown): value is number | string =>
  typeof value === 'number' || (isText(value) && /^(NaN|-?Infinity|-?[\d.]+(e[+-]?\d+)?)$/i.test(value))

function fromBase64(value: unknown): Buffer {
  return Buffer.from(given(isText, value), 'base64')
}

/** Converts the library's errors about truncated or damaged input to `corrupt`. */
function decoded<T>(read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw isAlthingError(error) ? error : malformed(errorText(error))
  }
}

function malformed(what: string): AlthingError {
  return new AlthingError('corrupt', `malformed protocol-buffer message: ${what}`)
}
