import type { ByteString } from '../../core/base/bytes.ts'
import { InvariantViolation } from './violation.ts'

/** Checks that no keys remain under the given prefixes after all clients have finished. */
export function checkNothingLeftBehind(
  prefixes: readonly ByteString[],
  kvs: readonly { readonly key: ByteString }[],
): InvariantViolation | undefined {
  const left = kvs.filter(({ key }) => prefixes.some((prefix) => key.startsWith(prefix)))
  const [first] = left
  if (first === undefined) return undefined
  const what = `${left.length} keys were not cleaned up, such as ${JSON.stringify(first.key)}`
  return new InvariantViolation('nothing-left-behind', what)
}
