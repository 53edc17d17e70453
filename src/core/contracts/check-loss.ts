import { isPlainJson } from '../base/exact-json.ts'
import { storedJson, valueDialects } from './values.ts'

/**
 * Returns a value that is about to be sent, or throws `invalid-argument` if JSON would lose a part. With `isForeign`,
 * it goes to a reader of plain JSON, which gets no `Map`, `Set` or small `bigint`.
 */
export function checkLoss<Value>(field: string, value: Value, isForeign = false): Value {
  if (!isPlainJson(value)) storedJson(field, value, isForeign ? 'shared+dates' : valueDialects.store)
  return value
}
