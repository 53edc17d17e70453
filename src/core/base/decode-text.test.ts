import { describe, expect, test } from 'vitest'
import { decodeText } from './decode-text.ts'

const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le')

describe('text as programs save it', () => {
  const json = '{"city": "München", "河": "𝕏"}\r\n'

  test.each([
    ['UTF-8', Buffer.from(json)],
    ['UTF-8 with a byte-order mark', Buffer.from(`\uFEFF${json}`)],
    ['UTF-16 LE, as PowerShell writes it', utf16(`\uFEFF${json}`)],
    ['UTF-16 BE', utf16(`\uFEFF${json}`).swap16()],
    ['UTF-16 LE without its mark', utf16(json)],
    ['UTF-16 BE without its mark', utf16(json).swap16()],
  ])('is read: %s', (_, bytes) => {
    expect(decodeText(bytes)).toEqual({ text: json, encoding: expect.any(String) })
  })

  test('is read from a part of a larger buffer', () => {
    const whole = new Uint8Array([1, 2, ...utf16('\uFEFFab'), 3])
    expect(decodeText(whole.subarray(2, 8)).text).toBe('ab')
  })

  test('may be empty, or hold a replacement character of its own', () => {
    expect(decodeText(new Uint8Array())).toEqual({ text: '', encoding: 'UTF-8' })
    expect(decodeText(Buffer.from('a\uFFFDb'))).toEqual({ text: 'a\uFFFDb', encoding: 'UTF-8' })
  })
})

describe('the first byte that is no text is told', () => {
  test.each([
    ['a code page', Buffer.from('\uFFFD Grüße', 'utf8').subarray(0, 6), Buffer.from('üße', 'latin1'), 6],
    ['a character that is cut', Buffer.from('aü'), Buffer.alloc(0), undefined],
    ['half a character at the end', Buffer.from('aü').subarray(0, 2), Buffer.alloc(0), 1],
    ['names with zeros between', Buffer.from('a\0bc\0d'), Buffer.alloc(0), 1],
    ['a picture', Buffer.from('89504e470d0a1a0a0000000d', 'hex'), Buffer.alloc(0), 0],
    ['UTF-16 of an odd length', utf16('\uFEFFab'), Buffer.from('c'), 6],
    ['half a pair in UTF-16', utf16('\uFEFFa\ud800b'), Buffer.alloc(0), 4],
    ['UTF-32', utf16('\uFEFF\0a\0'), Buffer.alloc(0), 2],
  ])('%s', (_, first, second, wrongAt) => {
    expect(decodeText(Buffer.concat([first, second])).wrongAt).toBe(wrongAt)
  })
})
