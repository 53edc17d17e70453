import { expect, test } from 'vitest'
import { hashtagsIn, tagOf } from './hashtags.ts'

test.each([
  ['#Wisdom is #wisdom', ['wisdom', 'wisdom']],
  ['(#été) #ÉTÉ', ['été', 'été']],
  ['#עברית #हिन्दी #中文', ['עברית', 'हिन्दी', '中文']],
  ['we are #1, #2nd', ['2nd']],
  ['http://x/#top a#b &#39; ##twice', []],
  [`#${'a'.repeat(32)} #${'a'.repeat(33)}`, ['a'.repeat(32)]],
  ['#<b> # #', []],
])('the hashtags of %j', (text, tags) => {
  const found = hashtagsIn(text)
  expect(found.map(({ tag }) => tag)).toEqual(tags.map(tagOf))
  for (const { at, length, tag } of found) expect(tagOf(text.slice(at + 1, at + length))).toBe(tag)
})
