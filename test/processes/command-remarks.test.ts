import { open } from 'althing'
import { afterAll, expect, test } from 'vitest'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'
import { Child, killAllChildren } from './support/child.ts'

afterAll(removeScratchFolders)
afterAll(killAllChildren)

test('a command keeps its remark out of the output', async () => {
  const url = `file:${scratchFolder('remarks')}`
  const althing = await open(url)
  for (const id of ['to-ada', 'to-bob']) await althing.queues.open('mails').add(1, { id })
  await althing.close()
  const child = Child.command(['queues', 'purge', 'mails', '--state', 'waiting', '--dry-run', '--url', url])
  await child.ending()
  expect(child.lines).toEqual([expect.stringMatching(/^would .*\b2\b/)])
  expect(child.lines.join()).not.toContain('to-ada')
  expect(child.errors).toContain('to-ada')
})
