import { textFromBytes } from '../base/bytes.ts'
import { boundedJson } from '../messaging/bounded-json.ts'

const warned = new Set<string>()

/**
 * A user's value as it is stored. Throws `invalid-argument` or `too-large`. JSON drops the entries of a `Map` or `Set`. That is a warning, once for each field,
 * and no error: the work that gave the value is done, and its caller may never look at it.
 */
export function jsonText(field: string, value: unknown, bytesMax?: number): string {
  const text = textFromBytes(boundedJson(field, value, bytesMax))
  if (!warned.has(field) && text.includes('{}') && hasEntries(value)) {
    warned.add(field)
    process.emitWarning(
      `althing.transactions stores a Map or Set (${field}) as {}; use an object or an array`,
      { type: 'AlthingWarning', code: 'ALTHING_LOST_ENTRIES' },
    )
  }
  return text
}

function hasEntries(value: unknown): boolean {
  let isFound = false
  JSON.stringify(value, (_, each: unknown) => {
    isFound ||= (each instanceof Map || each instanceof Set) && each.size > 0
    return each
  })
  return isFound
}
