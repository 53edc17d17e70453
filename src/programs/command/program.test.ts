import { expect, test } from 'vitest'
import { createProgram, withOverview } from './program.ts'

test.each([
  ['queues', 'queues list'],
  ['queue --json', 'queue list --json'],
  ['compute --url memory:', 'compute status --url memory:'],
  ['config', 'config list'],
  ['queues --help', 'queues --help'],
  ['queues lst', 'queues lst'],
  ['locks', 'locks'],
])('althing %s runs %s', async (typed, run) => {
  expect(withOverview(await createProgram(), typed.split(' ')).join(' ')).toBe(run)
})
