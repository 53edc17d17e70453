import { expect, test } from 'vitest'
import { open } from '../../althing.ts'
import { RenamedWorkflow } from './former-names.ts'
import { Workflow } from './workflow.ts'

test('a renamed workflow routes every method that takes an id', async () => {
  await using althing = await open('memory:')
  const handle = althing.workflows.open('new', undefined, { formerly: ['old'] })
  const isOverridden = (name: string) =>
    Object.hasOwn(handle, name) || Object.hasOwn(RenamedWorkflow.prototype, name)
  const others = Object.getOwnPropertyNames(Workflow.prototype).filter((name) => !isOverridden(name))
  expect(others.sort()).toEqual(['repeats', 'run', 'workPort', 'workflowForm'])
})
