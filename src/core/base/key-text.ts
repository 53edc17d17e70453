/** Returns the text by which a key is hashed. Untyped callers pass numbers, bigints or objects such as `ObjectId`. */
export function keyText(key: string | { toString(): string }): string {
  return typeof key === 'string' ? key : key.toString()
}
