// A page may show a few lines of an example. They get their types from the whole file.
import type { Hover } from './example-types.ts'

const unindented = (code: string) => `\n${code.replaceAll(/^ +/gm, '')}`

/** The line of `whole`, counted from 0, at which `excerpt` starts. Indentation is ignored. */
export function lineOfExcerpt(whole: string, excerpt: string): number | undefined {
  const text = unindented(whole)
  const at = text.indexOf(unindented(excerpt))
  return at < 0 ? undefined : text.slice(0, at).split('\n').length - 1
}

/** Moves the hovers of `whole` to their places in `excerpt`, and drops the others. */
export function hoversOfExcerpt(whole: string, excerpt: string, hovers: readonly Hover[]): Hover[] {
  const originals = [...whole.matchAll(/.*\n/g)].slice(lineOfExcerpt(whole, excerpt))
  return [...excerpt.matchAll(/.*\n/g)].flatMap((line, index) => {
    const original = originals[index] ?? line
    const lineEnd = original.index + original[0].length
    const shift = line.index + line[0].length - lineEnd
    return hovers
      .filter(({ start }) => start >= original.index && start < lineEnd)
      .map((hover) => ({ ...hover, start: hover.start + shift, end: hover.end + shift }))
  })
}
