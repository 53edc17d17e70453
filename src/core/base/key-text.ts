/** The text by which a key is hashed. Callers without types pass ids as numbers, bigints or objects such as an `ObjectId`. */
export function keyText(key: string | { toString(): string }): string {
  return typeof key === 'string' ? key : key.toString()
}
