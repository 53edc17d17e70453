export interface Hashtag {
  /** Where it stands in the text, the `#` included. */
  readonly at: number
  readonly length: number
  /** The form it is found by: `#Été` and `#ÉTÉ` are the same tag. */
  readonly tag: string
}

/** Up to 32 letters, digits and `_` after a `#`, at least one of them a letter; not inside a word or an address. */
const hashtag =
  /(?<![\p{L}\p{M}\p{N}_/&#])#(?=[\p{N}_]*\p{L})([\p{L}\p{M}\p{N}_]{1,32})(?![\p{L}\p{M}\p{N}_])/gu

export function hashtagsIn(text: string): Hashtag[] {
  if (!text.includes('#')) return []
  return [...text.matchAll(hashtag)].map((match) => ({
    at: match.index,
    length: match[0].length,
    tag: tagOf(match[1] as string),
  }))
}

export function tagOf(word: string): string {
  return word.normalize('NFC').toLowerCase()
}
