import { afterAll, expect, test } from 'vitest'
import { Child, killAllChildren } from './support/child.ts'

afterAll(killAllChildren)

test.each([
  ['resilience limit later 5', 'set the rate limit of later to 5 calls per period', 'no running process'],
])('althing %s keeps its remark out of the output', async (command, output, remark) => {
  const child = Child.command([...command.split(' '), '--url', 'memory:'])
  await child.ending()
  expect(child.lines).toEqual([output])
  expect(child.errors).toContain(remark)
})
