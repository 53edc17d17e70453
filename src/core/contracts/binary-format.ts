// Combinators that declare a binary format once, for both writing and reading. The store's commands and the batches
// of topics are coded by hand, for speed.
import type { ByteString } from '../base/bytes.ts'
import { BinaryReader, BinaryWriter, readFlag, writeFlag } from './binary.ts'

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

export const flag: Format<boolean> = { write: writeFlag, read: readFlag }

/** Bytes that are read as a view of the input. */
export const bytes: Format<Uint8Array> = {
  write: (writer, value) => writer.bytes(value),
  read: (reader) => reader.bytes(),
}

/** Bytes that are read as a copy, so that keeping them does not keep the input. */
export const ownBytes: Format<Uint8Array> = { ...bytes, read: (reader) => reader.value() }

export const text: Format<string> = {
  write: (writer, value) => writer.text(value),
  read: (reader) => reader.text(),
}

export function bigUint(maxBits: number): Format<bigint> {
  return { write: (writer, value) => writer.bigUint(value), read: (reader) => reader.bigUint(maxBits) }
}

export const byteString: Format<ByteString> = {
  write: (writer, value) => writer.byteString(value),
  read: (reader) => reader.byteString(),
}

/** Reading refuses a value for which `isValid` fails. `flaw` completes the sentence "The input …". */
export function checked<Value>(
  format: Format<Value>,
  isValid: (value: Value) => boolean,
  flaw: string,
): Format<Value> {
  return {
    ...format,
    read(reader) {
      const value = format.read(reader)
      if (!isValid(value)) throw reader.corrupt(flaw)
      return value
    },
  }
}

export function mapped<Stored, Value>(
  format: Format<Stored>,
  load: (stored: Stored) => Value,
  store: (value: NoInfer<Value>) => NoInfer<Stored>,
): Format<Value> {
  return {
    write: (writer, value) => format.write(writer, store(value)),
    read: (reader) => load(format.read(reader)),
  }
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

export function list<Value>(format: Format<Value>, maxLength = Infinity): Format<readonly Value[]> {
  return {
    write(writer, values) {
      writer.uint(values.length)
      for (const value of values) format.write(writer, value)
    },
    read(reader) {
      const length = reader.count()
      if (length > maxLength) throw reader.corrupt('has a list that is too long')
      const values: Value[] = []
      while (values.length < length) values.push(format.read(reader))
      return values
    },
  }
}

/** With `isSorted`, keys are written in order and must not be empty, so that equal maps have equal bytes. */
export function map<Value>(format: Format<Value>, isSorted = false): Format<ReadonlyMap<string, Value>> {
  return {
    write(writer, given) {
      writer.uint(given.size)
      for (const [key, value] of isSorted ? [...given].sort(([a], [b]) => (a < b ? -1 : 1)) : given) {
        writer.text(key)
        format.write(writer, value)
      }
    },
    read(reader) {
      const found = new Map<string, Value>()
      let last = ''
      for (let left = reader.count(2); left > 0; left--) {
        const key = reader.text()
        if (isSorted && key <= last) throw reader.corrupt('has names out of order')
        found.set(key, format.read(reader))
        last = key
      }
      return found
    },
  }
}

type Formats = Readonly<Record<string, Format<unknown>>>

/** The order of the fields is part of the format. */
export function record<Fields extends Formats>(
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

type Variant<Tag extends string, Bodies> = {
  [Kind in keyof Bodies]: Readonly<Record<Tag, Kind>> & ValueOf<Bodies[Kind]>
}[keyof Bodies]

/** A tagged union. The first byte is `first` plus the variant's position in `bodies`, so only append to those. */
export function union<Tag extends string, Bodies extends Formats>(
  tag: Tag,
  bodies: Bodies,
  first = 0,
): Format<Variant<Tag, Bodies>> {
  const kinds = Object.keys(bodies)
  return {
    write(writer, value) {
      writer.byte(first + kinds.indexOf(value[tag] as string))
      bodies[value[tag]]?.write(writer, value)
    },
    read(reader) {
      const kind = kinds[reader.byte() - first]
      if (kind === undefined) throw reader.corrupt('has an unknown kind')
      const value = bodies[kind]?.read(reader) as Record<string, unknown>
      value[tag] = kind
      return value as Variant<Tag, Bodies>
    },
  }
}

export function encode<Value>(format: Format<Value>, value: Value, bytesExpected = 128): Uint8Array {
  const writer = new BinaryWriter(bytesExpected)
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
