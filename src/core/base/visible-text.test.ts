import { describe, expect, test } from 'vitest'
import { visibleJson, visibleLines, visibleText } from './visible-text.ts'

const acting = '\u001b[31m\r\n\t\u007f\u009b2J\u202e\u2028\u2029\u200f'

/** Reads the escapes back. */
function original(shown: string): string {
  return shown.replace(/\\x([0-9a-f]{2})|\\u\{([0-9a-f]+)\}/g, (_, byte?: string, point?: string) =>
    String.fromCodePoint(Number.parseInt(byte ?? point ?? '', 16)),
  )
}

describe('text for a terminal', () => {
  test('has escapes for all that acts on it, and for what ends a line', () => {
    expect(visibleText(acting)).toBe(
      '\\x1b[31m\\x0d\\x0a\\x09\\x7f\\x9b2J\\u{202e}\\u{2028}\\u{2029}\\u{200f}',
    )
  })

  test('keeps ordinary text: other scripts, emoji, JSON, paths of Windows', () => {
    const ordinary = 'Łódź 東京 👩‍👩‍👧 می‌خواهم {"a":"x\\n\\u001b\\"y\\""} C:\\new\\table'
    expect(visibleText(ordinary)).toBe(ordinary)
  })

  test.each([acting, '\\x1b', '\\\u001b', '\\\\x1b', '\\x5c', '\\u{202e}', '\\x1B \\u{} \\n'])(
    'can be read back: %j',
    (text) => expect(original(visibleText(text))).toBe(text),
  )

  test('keeps the lines of a text that is shown by itself', () => {
    expect(visibleLines('a\tb\r\nc\rd\u001b\n')).toBe('a\tb\r\nc\\x0dd\\x1b\n')
  })

  test('is the same value as JSON', () => {
    const json = visibleJson(`${JSON.stringify({ [acting]: acting })}\n`)
    expect(json).toMatch(/^[ -~]+\n$/)
    expect(JSON.parse(json)).toEqual({ [acting]: acting })
  })
})
