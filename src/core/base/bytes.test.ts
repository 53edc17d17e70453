import { expect, test } from 'vitest'
import { bytesFromText, compareBytes, textFromBytes } from './bytes.ts'

const texts = [0, 1, 62, 63, 64, 65].flatMap((length) =>
  ['', '\u0000', 'b', '\u007f', '\u0080', 'é', '😀'].map((last) => 'a'.repeat(length) + last),
)

test('short and long texts are encoded, decoded and compared as by Buffer', () => {
  for (const text of texts) {
    const bytes = bytesFromText(text)
    expect([...bytes]).toEqual([...Buffer.from(text)])
    expect(textFromBytes(bytes)).toBe(text)
    const others = texts.map((other) => Buffer.from(other))
    expect(others.map((other) => compareBytes(bytes, other))).toEqual(
      others.map((other) => Buffer.compare(bytes, other)),
    )
  }
})

test('short bytes that are not UTF-8 are refused', () => {
  expect(() => textFromBytes(Uint8Array.of(0x61, 0x80))).toThrow(TypeError)
})
