import { looksRandom } from './masking.ts'

/** Replaces numbers, UUIDs and other id-like words, so that `/users/42` and `/users/43` get one name. */
export function withoutIds(text: string): string {
  return text.replaceAll(/[\w-]+/g, (word) =>
    (/^\d/.test(word) && /\d$/.test(word)) || /\d.*\d.*\d|[-_]\d+$/.test(word) || looksRandom(word)
      ? ':id'
      : word,
  )
}
