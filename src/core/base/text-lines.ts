import { visibleText } from './visible-text.ts'

/** A line of output for each text: names, notes and values of users in it can neither end the line nor act on the terminal. */
export function textLines(texts: readonly string[]): string {
  return texts.map((text) => `${visibleText(text)}\n`).join('')
}
