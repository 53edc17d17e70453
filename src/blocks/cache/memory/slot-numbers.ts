type SlotNumbers = Uint8Array | Uint32Array | Float64Array

export const slotsAtFirst = 64

/** Returns `numbers`, or a copy of twice the length if `slot` does not fit. Slots are allocated one by one. */
export function withRoom<Numbers extends SlotNumbers>(numbers: Numbers, slot: number): Numbers {
  if (slot < numbers.length) return numbers
  const larger = new (numbers.constructor as new (length: number) => Numbers)(numbers.length * 2)
  larger.set(numbers)
  return larger
}
