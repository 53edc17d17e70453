import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { lanes, suites } from './suites.mjs'

const names = suites.map(({ name }) => name).toSorted()

test('CI runs every suite once', () => {
  expect(lanes.ci.flat().toSorted()).toEqual(names)
})

test('the jobs of the GitHub workflow run the checks and every suite once', () => {
  const workflow = readFileSync(new URL('../../.github/workflows/ci.yml', import.meta.url), 'utf8')
  const [, parts = ''] = /parts:\n((?: +- .*\n)+)/.exec(workflow) ?? []
  expect(parts.match(/\w+/g)?.toSorted()).toEqual(['checks', ...names].toSorted())
})
