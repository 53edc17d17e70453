import { existsSync } from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import { readText, root } from '../architecture/source-tree.ts'
import { promises } from './promises.ts'
import { resultOf } from './results.ts'

const all = promises()
const has = (file: string, text: string) => existsSync(path.join(root, file)) && readText(file).includes(text)

test('every promise that is listed stands on its page', () => {
  expect(
    all.filter(({ page, says }) => !has(page, says)).map(({ page, says }) => `${page}: ${says}`),
  ).toEqual([])
  expect(all.length).toBeGreaterThan(300)
})

test('every promise names a test, a line or a script that exists', () => {
  const { scripts } = JSON.parse(readText('package.json'))
  const missing = all.filter(({ evidence }) => {
    if (evidence.by !== 'command') return !has(evidence.file, evidence.text)
    const script = /^npm run (\S+)/.exec(evidence.text)?.[1]
    return script !== undefined && !(script in scripts)
  })
  expect(missing).toEqual([])
})

test.each([
  ['a.test.ts', 'holds', 'passed'],
  ['a.test.ts', 'breaks', 'FAILED'],
  ['a.test.ts', 'on %s', 'FAILED'],
  ['a.test.ts', 'is left out', 'not run'],
  ['b.test.ts', 'holds', 'not run'],
  ['shared-cases.ts', 'holds', 'passed'],
])('the result of %s: "%s" is %s', (file, text, expected) => {
  const states = { 'a lock > holds': 'passed', 'a lock > breaks': 'failed', 'is left out': 'skipped' }
  const results = Object.entries(states).map(([name, state]) => ({ file: 'a.test.ts', name, state }))
  expect(resultOf({ by: 'test', file, text }, results)).toBe(expected)
})
