import { compareKeys, type Key } from './job-definition.ts'

/** Characters behind the common prefix that are looked at. */
const leadChars = 12

/**
 * The indexes of the keys in sorted order. Equal keys keep theirs.
 *
 * Comparing texts is slow. So the start of each key and its index are packed into one number, and the numbers are sorted natively. Only ties are compared.
 */
export function keyOrder(keys: readonly Key[]): number[] {
  const { length } = keys
  const byKey = (a: number, b: number): number => compareKeys(keys[a] as Key, keys[b] as Key)
  if (length < 2 || !keys.every((key) => typeof key === 'string')) return keys.map((_, i) => i).sort(byKey)
  const indexes = 2 ** Math.ceil(Math.log2(length))
  const codes = packed(keys, indexes).sort()
  const order: number[] = []
  for (let at = 0; at < length; ) {
    const from = at
    const lead = Math.floor((codes[at] as number) / indexes) * indexes
    for (; at < length && (codes[at] as number) < lead + indexes; at++)
      order.push(((codes[at] as number) - lead) | 0)
    if (at - from > 1) for (const index of order.splice(from).sort(byKey)) order.push(index)
  }
  return order
}

/** Each character is a digit in the smallest base that holds those in use. 0 is the end of a key. */
function packed(keys: readonly string[], indexes: number): Float64Array {
  let prefix = keys[0] as string
  for (const key of keys)
    while (!key.startsWith(prefix)) prefix = prefix.slice(0, Math.min(256, prefix.length - 1))
  const from = prefix.length
  let [low, high] = [0xffff, 0]
  for (const key of keys)
    for (let at = from; at < key.length && at < from + leadChars; at++) {
      low = Math.min(low, key.charCodeAt(at))
      high = Math.max(high, key.charCodeAt(at))
    }
  const base = Math.max(2, high - low + 2)
  const to = from + Math.min(leadChars, Math.floor((52 - Math.log2(indexes)) / Math.log2(base)))
  const codes = new Float64Array(keys.length)
  keys.forEach((key, index) => {
    let lead = 0
    for (let at = from; at < to; at++)
      lead = lead * base + (at < key.length ? key.charCodeAt(at) - low + 1 : 0)
    codes[index] = lead * indexes + index
  })
  return codes
}
