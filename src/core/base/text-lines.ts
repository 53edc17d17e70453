import { visibleText } from './visible-text.ts'

/** Prints each text as one line, escaped so that users' data can neither end the line nor control the terminal. */
export function textLines(texts: readonly string[]): string {
  return texts.map((text) => `${visibleText(text)}\n`).join('')
}
