import { textFromBytes } from '../../core/base/bytes.ts'

const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const binaryPrefix = '\uFFFD0x'

/** Turns any bytes into a unique message key: their text if they are UTF-8, otherwise U+FFFD, `0x` and hex digits. */
export function keyFromBytes(bytes: Uint8Array): string {
  if (isAscii(bytes)) return textFromBytes(bytes)
  const text = decoder.decode(bytes)
  if (!text.includes('\uFFFD') || Buffer.compare(keyToBytes(text), bytes) === 0) return text
  return binaryPrefix + Buffer.from(bytes).toString('hex')
}

/** The bytes that a message key is stored as. The inverse of {@link keyFromBytes}. */
export function keyToBytes(key: string): Uint8Array {
  if (key.startsWith(binaryPrefix)) {
    const bytes = Buffer.from(key.slice(binaryPrefix.length), 'hex')
    if (keyFromBytes(bytes) === key) return bytes
  }
  return Buffer.from(key)
}

function isAscii(bytes: Uint8Array): boolean {
  for (let i = 0; i < bytes.length; i++) if ((bytes[i] as number) >= 0x80) return false
  return true
}
