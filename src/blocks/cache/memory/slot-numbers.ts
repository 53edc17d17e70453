type SlotNumbers = Uint8Array | Uint32Array | Float64Array

export const slotsAtFirst = 64

/** `numbers`, or a copy with twice the places if it has none for `slot`. Slots are given out one after the other. */
export function withRoom<Numbers extends SlotNumbers>(numbers: Numbers, slot: number): Numbers {
  if (slot < numbers.length) return numbers
  const larger = new (numbers.constructor as new (length: number) => Numbers)(numbers.length * 2)
  larger.set(numbers)
  return larger
}
