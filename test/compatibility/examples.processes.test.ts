// The newest release's examples against the current build. Other tests run those that have not changed since.
import { execFileSync, spawnSync } from 'node:child_process'
import { basename, join } from 'node:path'
import { expect, test } from 'vitest'
import { level } from '../levels/level.ts'
import { packageFolder } from '../processes/support/package-folder.ts'
import { newestRelease } from './release-history.ts'
import { breaksAmong } from './suites/exceptions.ts'
import { exampleTests } from './suites/public-tests.ts'
import { ReleaseTree } from './suites/release-tree.ts'
import { runTests } from './suites/run-tests.ts'

const { commit } = newestRelease
/** These start servers or search seeds, and take minutes. */
const slowTests = /^(docs|test\/(processes|conformance))\//
const inCheckout = { cwd: packageFolder, encoding: 'utf8' } as const

/** The release's files that have been edited, moved or deleted. */
function changedFiles(...paths: string[]): string[] {
  const args = ['diff', '--name-only', '--no-renames', '--diff-filter=a', commit, '--', ...paths]
  return execFileSync('git', args, inCheckout)
    .split('\n')
    .filter((file) => file.endsWith('.ts'))
}

function runsExample(tree: ReleaseTree, test: string, example: string): boolean {
  if (test.startsWith('docs/')) return example.startsWith(test.slice(0, -basename(test).length))
  const source = tree.read(test)
  return source.includes(example) || source.includes(`example('${basename(example, '.ts')}')`)
}

test(`the examples of ${commit} still work`, { timeout: 600_000 }, async ({ skip }) => {
  if (spawnSync('git', ['cat-file', '-e', commit], inCheckout).status !== 0)
    skip(`commit ${commit} is not in the history of this clone`)
  const tree = new ReleaseTree(commit, join(packageFolder, '.cache', 'releases', 'examples'))
  const tests = tree.files(exampleTests)
  // The README's example always runs, so that CI notices if this runner breaks.
  const changed = [
    'docs/examples/first-steps.ts',
    ...changedFiles('docs/examples', 'test/documented-examples'),
  ]
  const files = new Set(
    changed.map(
      (file) => tests.find((each) => runsExample(tree, each, file)) ?? 'test/documented-examples.test.ts',
    ),
  )
  // Only the slow tests start fixtures, which need a build of the whole release.
  await tree.link({ hasFixtures: level === 'long' })
  const chosen = [...files].filter((file) => level === 'long' || !slowTests.test(file))
  const outcomes = await runTests(newestRelease, tree, chosen)
  expect(breaksAmong(commit, outcomes)).toEqual([])
  expect(outcomes.filter(({ state }) => state === 'passed')).not.toEqual([])
})
