import { AlthingError, isAlthingError } from '../contracts/errors.ts'

/** Maps the fields of an engine's request to the typed store's arguments, so that errors use the caller's words. */
const names: Readonly<Record<string, string>> = {
  'compare[0].key': 'key',
  'compare[0].value': 'ifRevision',
  'then[0].key': 'key',
  'then[0].value': 'value',
  'then[0].lease': 'lease',
  'range.key': 'key',
  'range.end': 'key',
  'range.limit': 'limit',
  'range.order': 'order',
  'range.revision': 'revision',
  'watch.key': 'key',
}

/** Returns the error with the caller's name for the invalid field. Other errors stay as they are. */
export function withArgumentName(error: unknown, keyName: 'key' | 'prefix' = 'key'): unknown {
  if (!isAlthingError(error)) return error
  const { code, message, outcome, details } = error
  const given = String(details?.['field'])
  if (!Object.hasOwn(names, given)) return error
  const field = names[given] === 'key' ? keyName : (names[given] as string)
  return new AlthingError(code, message.replace(given, field), { outcome, details: { ...details, field } })
}
