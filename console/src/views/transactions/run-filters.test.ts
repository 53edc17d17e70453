import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { tagsIn, textOfTag } from './run-filters.ts'

test('typed tags are split at commas, and trimmed', () => {
  expect(tagsIn(' plan:pro ,, New York,')).toEqual(['plan:pro', 'New York'])
  expect(tagsIn(' , ')).toEqual([])
})

test('a link finds any tag', async () => {
  const tag = fc.string({ unit: fc.constantFrom('a', ',', ' ', '\\', '李'), minLength: 1 })
  await fc.assert(
    fc.property(fc.array(tag), (tags) => {
      expect(tagsIn(tags.map(textOfTag).join(', '))).toEqual(tags)
    }),
  )
})
