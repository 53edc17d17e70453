/** Each level runs the tests of the one before it, and more. */
export const levels = ['quick', 'ci', 'long'] as const

export type Level = (typeof levels)[number]

function levelOf(given: string): Level {
  const found = levels.find((each) => each === given)
  if (found !== undefined) return found
  throw new Error(`ALTHING_TEST_LEVEL is ${JSON.stringify(given)}, but must be one of ${levels.join(', ')}`)
}

/** The level of this run. `npm test` and `npm run test:long` set it. */
export const level: Level = levelOf(process.env['ALTHING_TEST_LEVEL'] ?? 'ci')

/** How many seeds, inputs or rounds a test takes: `many` in the long tests, and `few` otherwise. */
export function effort<T>(few: T, many: T): T {
  return level === 'long' ? many : few
}

/** The seeds from 1 to `few`, or to `many` in the long tests. */
export function seedsUpTo(few: number, many: number): number[] {
  return Array.from({ length: effort(few, many) }, (_, index) => index + 1)
}

/** The cases of a matrix that `isInCi` picks, or all of them in the long tests. */
export function covering<T>(cases: readonly T[], isInCi: (each: T, index: number) => boolean): readonly T[] {
  return effort(cases.filter(isInCi), cases)
}

/** The options of a test that is left to the long tests, unless `isInCi`. */
export function longUnless(isInCi: boolean): { tags: string[] } {
  return { tags: isInCi ? [] : ['long'] }
}

/** A test or hook that takes longer hangs. Suites run side by side, so a test may get only a third of a core. */
export const testTimeoutMs = effort(240_000, 900_000)

/** The same for one wait within a test. It ends first, so that the failure names the condition. */
export const waitTimeoutMs = effort(90_000, 300_000)
