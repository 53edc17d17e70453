import type { ByteString } from '../../core/base/bytes.ts'
import { BinaryReader, BinaryWriter } from '../../core/contracts/binary.ts'

/** How a value is written, and read again. Reading throws `corrupt`. Every value takes at least one byte. */
export interface Format<Value> {
  write(writer: BinaryWriter, value: Value): void
  read(reader: BinaryReader): Value
}

export type ValueOf<Given> = Given extends Format<infer Value> ? Value : never

export const uint: Format<number> = {
  write: (writer, value) => writer.uint(value),
  read: (reader) => reader.uint(),
}

export const flag: Format<boolean> = {
  write: (writer, value) => writer.byte(Number(value)),
  read: (reader) => reader.byte() !== 0,
}

export const bytes: Format<Uint8Array> = {
  write: (writer, value) => writer.bytes(value),
  read: (reader) => reader.bytes(),
}

/** For digests and signatures: a copy, so keeping it does not keep the message. */
export const token: Format<ByteString> = {
  write: (writer, value) => writer.byteString(value),
  read(reader) {
    const value = reader.byteString()
    if (value.length > 128) throw reader.corrupt('has a digest or signature that is too long')
    return value
  },
}

export function oneOf<const Name extends string>(...names: readonly Name[]): Format<Name> {
  return {
    write: (writer, name) => writer.byte(names.indexOf(name)),
    read(reader) {
      const name = names[reader.byte()]
      if (name === undefined) throw reader.corrupt('has an unknown kind')
      return name
    },
  }
}

export function optional<Value>(format: Format<Value>): Format<Value | undefined> {
  return {
    write(writer, value) {
      flag.write(writer, value !== undefined)
      if (value !== undefined) format.write(writer, value)
    },
    read: (reader) => (flag.read(reader) ? format.read(reader) : undefined),
  }
}

export function list<Value>(format: Format<Value>, lengthMax: number): Format<readonly Value[]> {
  return {
    write(writer, values) {
      writer.uint(values.length)
      for (const value of values) format.write(writer, value)
    },
    read(reader) {
      const length = reader.count()
      if (length > lengthMax) throw reader.corrupt('has a list that is too long')
      const values: Value[] = []
      while (values.length < length) values.push(format.read(reader))
      return values
    },
  }
}

export function record<Fields extends Readonly<Record<string, Format<unknown>>>>(
  fields: Fields,
): Format<{ readonly [Name in keyof Fields]: ValueOf<Fields[Name]> }> {
  const entries = Object.entries(fields)
  return {
    write(writer, value) {
      for (const [name, format] of entries) format.write(writer, value[name])
    },
    read(reader) {
      const value: Record<string, unknown> = {}
      for (const [name, format] of entries) value[name] = format.read(reader)
      return value as { [Name in keyof Fields]: ValueOf<Fields[Name]> }
    },
  }
}

export function encode<Value>(format: Format<Value>, value: Value): Uint8Array {
  const writer = new BinaryWriter(128)
  format.write(writer, value)
  return writer.finish()
}

/** Throws `corrupt`. `what` names the input in the error. */
export function decode<Value>(format: Format<Value>, data: Uint8Array, what: string): Value {
  const reader = new BinaryReader(data, what)
  const value = format.read(reader)
  reader.end()
  return value
}
