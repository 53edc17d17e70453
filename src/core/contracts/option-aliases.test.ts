import { expect, test } from 'vitest'
import { resolveAliases } from './option-aliases.ts'

type Options = Partial<Record<'max' | 'most' | 'maxJobs' | 'jobsMax' | 'other', number>>

const resolve = (options?: Options) => resolveAliases(options, { max: 'most', maxJobs: 'jobsMax' })

test('aliases become their originals in a copy', () => {
  const given = Object.freeze({ max: 0, maxJobs: 2, other: 3 })
  expect(resolve(given)).toStrictEqual({ most: 0, jobsMax: 2, other: 3 })
})

test('the original wins over its alias, unless it is undefined', () => {
  expect(resolve({ max: 1, most: 0 })).toStrictEqual({ most: 0 })
  expect(resolve({ max: 1, most: undefined })).toStrictEqual({ most: 1 })
})

test('inherited options are kept', () => {
  expect(resolve(Object.assign(Object.create({ other: 3 }), { max: 1 }))?.other).toBe(3)
})

test.each([{ most: 1 }, { max: undefined }, undefined, null, 5])('%j is passed on as it is', (given) => {
  expect(resolve(given as Options)).toBe(given)
})
