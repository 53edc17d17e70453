const multiplier = 0x5bd1e995
const kafkaSeed = 0x9747b28c

/** MurmurHash2 (Appleby) with Kafka's seed, as a signed 32-bit number. */
export function murmur2(bytes: Uint8Array): number {
  const { length } = bytes
  const whole = length - (length % 4)
  let hash = kafkaSeed ^ length
  for (let at = 0; at < whole; at += 4) {
    const word = Math.imul(littleEndian(bytes, at, at + 4), multiplier)
    hash = Math.imul(hash, multiplier) ^ Math.imul(word ^ (word >>> 24), multiplier)
  }
  if (whole < length) hash = Math.imul(hash ^ littleEndian(bytes, whole, length), multiplier)
  hash = Math.imul(hash ^ (hash >>> 13), multiplier)
  return hash ^ (hash >>> 15)
}

/** The partition that Kafka's Java client chooses for a key. */
export function partitionOfKey(key: Uint8Array, partitions: number): number {
  return (murmur2(key) & 0x7fffffff) % partitions
}

function littleEndian(bytes: Uint8Array, from: number, to: number): number {
  let word = 0
  for (let at = to - 1; at >= from; at--) word = (word << 8) | (bytes[at] as number)
  return word
}
