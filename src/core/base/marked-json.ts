// The white-space marks by which exact-json.ts tags values that JSON lacks. A mark's length is a position in one of
// these lists, so only append to them.

const numbers = [Number.NaN, Infinity, -Infinity]
const collections = [
  Map,
  Set,
  Float64Array,
  Float32Array,
  Int32Array,
  Uint32Array,
  Int16Array,
  Uint16Array,
  Int8Array,
  Uint8Array,
  Uint8ClampedArray,
  BigInt64Array,
  BigUint64Array,
]

export function markOfNumber(value: number): string {
  return '\t'.repeat(1 + numbers.findIndex((each) => Object.is(each, value)))
}

/** Empty for a class that is not listed. */
export function markOfCollection(className: string): string {
  return '\t'.repeat(1 + collections.findIndex(({ name }) => name === className))
}

/** The mark after a collection's `[`: spaces between tabs, which no formatter writes. Empty for other classes. */
export function markOfItems(className: string): string {
  const { length } = markOfCollection(className)
  return length === 0 ? '' : `\t${' '.repeat(length)}\t`
}

export function markedNumber(tabs: number): number | undefined {
  return numbers[tabs - 1]
}

export function markedCollection(tabs: number, items: unknown[]): object {
  return new (collections[tabs - 1] as new (items: unknown[]) => object)(items)
}
