// Keeps a schema's conversion, such as euros to cents, from being applied twice. A publisher stores its schema's
// output, and a reader applies its own schema to that. The publisher marks the changes that a second pass would make.
// A reader whose schema makes exactly those changes has the same conversion, and undoes them.
import { isPlainRecord } from '../../core/base/any-realm.ts'
import { exactJson } from '../../core/base/exact-json.ts'
import { digestOf } from '../../core/block/digest.ts'

export interface Reconversion {
  /** A digest of the values that the schema replaced. Fields that it added or dropped do not count. */
  readonly mark: string
  /** The schema's result, with the replaced values restored. */
  readonly restored: unknown
}

export function reconversionOf(stored: unknown, result: unknown): Reconversion {
  const changes: string[] = []
  const restore = (before: unknown, after: unknown, place: string): unknown => {
    if (Array.isArray(before) && Array.isArray(after) && before.length === after.length)
      return after.map((item, index) => restore(before[index], item, `${place}/${index}`))
    if (isPlainRecord(before) && isPlainRecord(after)) {
      const fields = Object.entries(after).map(([name, value]) => [
        name,
        Object.hasOwn(before, name) ? restore(before[name], value, `${place}/${name}`) : value,
      ])
      return Object.fromEntries(fields)
    }
    const text = exactJson(after, 'lossless+dates')
    // A value such as a `URL` is stored as the schema's input, so every reader has to convert it.
    if (text === exactJson(before, 'lossless+dates')) return after
    changes.push(`${place} ${text}`)
    return before
  }
  const restored = restore(stored, result, '')
  return { mark: digestOf(changes.sort()).slice(0, 16), restored }
}
