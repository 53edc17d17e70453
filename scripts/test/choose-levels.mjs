// Chooses, from measured times, the unit tests that `npm test` runs and the files that start first.

/** The processor time for the unit tests of `npm test`. With it, a fresh clone takes under five minutes on two cores. */
export const quickBudgetMs = 150_000

/** Vitest spends this on each file outside the worker. */
const overheadMs = 100

/** A file that takes longer than this would leave the other cores idle if it started last. */
const longMs = 20_000

/** The weights of the blocks that most applications depend on. */
const mainBlocks = { workflows: 16, queues: 10, actors: 10 }

const blockOf = (file) => /^src\/blocks\/([^/]+)\//.exec(file)?.[1]
const costOf = ({ cpuMs }) => cpuMs + overheadMs

/** How much a file's place says about the product. */
function placeWeight(file) {
  const block = blockOf(file)
  if (block !== undefined) {
    const usesPublicApi = file.split('/').length === 4
    return (mainBlocks[block] ?? 1.5) * (usesPublicApi ? 2 : 1)
  }
  // These test the blocks together, and the APIs of other products.
  if (/^(test\/seams|src\/interop|src\/frameworks)\//.test(file)) return 4
  return /^(src|test)\//.test(file) ? 1 : 0.2
}

/** A folder's main test has its name, as `cron/cron.test.ts` and `locks/lock.test.ts` do. */
const isMainTest = (file) => /\/([\w-]+?)s?\/\1s?\.test\.ts$/.test(file)

/** A table of a hundred cases tells more than one test, but not a hundred times as much. */
const worthOf = ({ file, tests }) => placeWeight(file) * (isMainTest(file) ? 3 : 1) * Math.sqrt(tests)

/**
 * The unit test files that do not fit the budget. Each block keeps its worthiest file, whatever that costs.
 * The other files follow by their worth for each second.
 */
export function slowFilesOf(times, budgetMs = quickBudgetMs) {
  const units = times.filter(({ suite }) => suite.startsWith('unit'))
  const worthiest = new Map()
  for (const each of units.toSorted((a, b) => worthOf(a) - worthOf(b)))
    worthiest.set(blockOf(each.file), each)
  worthiest.delete(undefined)
  const quick = new Set(worthiest.values())
  let leftMs = budgetMs - [...quick].reduce((sum, each) => sum + costOf(each), 0)
  for (const each of units.toSorted((a, b) => worthOf(b) / costOf(b) - worthOf(a) / costOf(a))) {
    if (quick.has(each) || each.tests === 0 || costOf(each) > leftMs) continue
    quick.add(each)
    leftMs -= costOf(each)
  }
  return units
    .filter((each) => !quick.has(each))
    .map(({ file }) => file)
    .toSorted()
}

/** The files that take long, the longest first. */
export function firstFilesOf(times) {
  return times
    .filter(({ ms }) => ms >= longMs)
    .toSorted((a, b) => b.ms - a.ms)
    .map(({ file }) => file)
}
